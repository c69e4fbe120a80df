package resp

import (
	"bytes"
	"math"
	"strconv"
	"strings"
)

// ParseDouble parses a score. It accepts decimal and hexadecimal numbers and infinities. It rejects
// spaces, NaN and numbers that are too large or too small for a float64.
func ParseDouble(b []byte) (float64, bool) {
	f, inRange, ok := parseDouble(b)
	return f, ok && inRange
}

// ParseLooseDouble parses the bound of a range of scores, or a weight of SORT. Unlike ParseDouble
// it skips leading spaces and takes an empty text for 0. A number that is not inRange becomes 0 or
// an infinity.
func ParseLooseDouble(b []byte) (f float64, inRange, ok bool) {
	if len(b) == 0 {
		return 0, true, true
	}
	return parseDouble(bytes.TrimLeft(b, " \t\n\v\f\r"))
}

// parseDouble accepts the syntax of C's strtod.
func parseDouble(b []byte) (f float64, inRange, ok bool) {
	if n, isInteger := ParseInt64(b); isInteger {
		return float64(n), true, true
	}
	if len(b) > maxFloatText || bytes.IndexByte(b, '_') >= 0 {
		return 0, false, false
	}
	text, exponent := string(b), "eE"
	if strings.ContainsAny(text, "xX") {
		if exponent = "pP"; !strings.ContainsAny(text, exponent) {
			text += "p0" // Go requires the exponent
		}
	}
	f, err := strconv.ParseFloat(text, 64)
	switch {
	case err != nil:
		return f, false, math.IsInf(f, 0)
	case f == 0:
		if at := strings.IndexAny(text, exponent); at >= 0 {
			text = text[:at]
		}
		return f, strings.Trim(text, "+-0.xX") == "", true
	}
	return f, true, !math.IsNaN(f)
}

// FormatDouble appends a score with the fewest digits that parse back to f. It uses an exponent for
// the same numbers as Redis 7.2.
func FormatDouble(dst []byte, f float64) []byte {
	switch {
	case math.IsInf(f, 1):
		return append(dst, "inf"...)
	case math.IsInf(f, -1):
		return append(dst, "-inf"...)
	case math.IsNaN(f):
		return append(dst, "nan"...)
	case f == 0 && math.Signbit(f):
		return append(dst, "-0"...)
	case math.Abs(f) <= 1<<62 && f == math.Trunc(f):
		return strconv.AppendInt(dst, int64(f), 10)
	}
	var room [32]byte
	mantissa, power, _ := bytes.Cut(strconv.AppendFloat(room[:0], f, 'e', -1, 64), []byte("e"))
	_, fraction, _ := bytes.Cut(mantissa, []byte("."))
	first, _ := strconv.Atoi(string(power)) // the powers of ten of the first and the last digit
	last := first - len(fraction)
	if -7 < last && last <= 7 || -4 < first && first < 4 {
		return strconv.AppendFloat(dst, f, 'f', -1, 64)
	}
	dst = append(append(dst, mantissa...), 'e', power[0])
	return append(dst, bytes.TrimLeft(power[1:], "0")...)
}
