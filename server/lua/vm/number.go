package vm

import (
	"errors"
	"math"
	"strconv"
	"strings"
)

const (
	// Precision is the number of digits with which Lua turns a number into a string.
	Precision = 14
	// numberLength is enough for such a string.
	numberLength = 24
	// Spaces are the characters that C's isspace accepts.
	Spaces = " \t\n\v\f\r"
)

// AppendNumber appends f as C's format %.*g does.
func AppendNumber(b []byte, f float64, precision int) []byte {
	if n := int64(f); float64(n) == f && n != 0 && precision >= Precision && math.Abs(f) < 1e14 {
		return strconv.AppendInt(b, n, 10)
	}
	if IsFinite(f) {
		return strconv.AppendFloat(b, f, 'g', precision, 64)
	}
	if math.Signbit(f) {
		b = append(b, '-')
	}
	if math.IsNaN(f) {
		return append(b, "nan"...)
	}
	return append(b, "inf"...)
}

// IsFinite reports whether f is neither infinite nor NaN.
func IsFinite(f float64) bool { return math.Abs(f) <= math.MaxFloat64 }

// ParseNumber reads what C's strtod accepts, with spaces around it.
func ParseNumber(text string) (float64, bool) {
	if text == "" || !isDigit(text[0]) || !isDigit(text[len(text)-1]) {
		text = strings.Trim(text, Spaces)
	}
	digits := strings.TrimLeft(text, "+-")
	if len(digits) > 2 && digits[1]|0x20 == 'x' && !strings.ContainsAny(digits, "pP") {
		text += "p0" // Go requires an exponent
	}
	f, err := strconv.ParseFloat(text, 64)
	return f, (err == nil || errors.Is(err, strconv.ErrRange)) && !strings.Contains(text, "_")
}

// ToNumber converts a number, or a string that holds one.
func (s *State) ToNumber(v Value) (float64, bool) {
	if v.kind != KindString {
		return v.num, v.kind == KindNumber
	}
	s.Spend(len(v.Str()))
	return ParseNumber(v.Str())
}

// Truncate converts f to an integer. Out of range it gives what x86 gives, on every platform.
func Truncate(f float64) int64 {
	if math.Abs(f) < 1<<63 {
		return int64(f)
	}
	return math.MinInt64
}
