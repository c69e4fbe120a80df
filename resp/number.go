package resp

import (
	"bytes"
	"errors"
	"math"
	"math/big"
	"strconv"
)

// Errors of AddFloat.
var (
	// ErrNotFloat reports an argument that is not a number.
	ErrNotFloat = errors.New("value is not a valid float")
	// ErrNotFinite reports an infinite sum.
	ErrNotFinite = errors.New("increment would produce NaN or Infinity")
)

// ParseInt64 parses a decimal integer as strictly as Redis. It rejects a plus sign, spaces, leading
// zeros and numbers out of range. So formatting the result always yields b again.
func ParseInt64(b []byte) (int64, bool) {
	digits, negative := b, false
	if len(b) > 0 && b[0] == '-' {
		digits, negative = b[1:], true
	}
	if len(digits) == 0 || len(digits) > 19 {
		return 0, false
	}
	if digits[0] == '0' {
		return 0, len(b) == 1
	}
	var n uint64 // 19 digits always fit
	for _, c := range digits {
		if c < '0' || c > '9' {
			return 0, false
		}
		n = n*10 + uint64(c-'0')
	}
	if negative {
		return -int64(n), n <= 1<<63
	}
	return int64(n), n <= math.MaxInt64
}

// ParseFloat parses a number like Redis, which uses strtold. It accepts decimal and hexadecimal
// numbers and "inf". It rejects surrounding spaces and NaN.
func ParseFloat(b []byte) (float64, bool) {
	if len(b) == 0 || len(b) > maxFloatText || bytes.IndexByte(b, '_') >= 0 {
		return 0, false
	}
	f, err := strconv.ParseFloat(string(b), 64)
	if err != nil || math.IsNaN(f) {
		return 0, false
	}
	return f, true
}

// maxFloatText is the length limit of a number, as Redis's MAX_LONG_DOUBLE_CHARS.
const maxFloatText = 5 * 1024

// longDoubleBits is the size of the mantissa of an x87 long double. Redis adds floats in that type.
// The same precision makes 0.1 + 0.2 print as 0.3 here too.
const longDoubleBits = 64

// longDoubleMax and longDoubleMin bound the range of a long double, as powers of two. All finite
// values are below 2^longDoubleMax. The smallest positive value is 2^longDoubleMin.
const (
	longDoubleMax = 16384
	longDoubleMin = -16445
)

// AddFloat appends the sum of two numbers in the format of INCRBYFLOAT. It adds with a mantissa of
// 64 bits, rounds to 17 decimals and removes trailing zeros.
func AddFloat(dst, a, b []byte) ([]byte, error) {
	x, err := ParseLongDouble(a)
	if err != nil {
		return dst, err
	}
	y, err := ParseLongDouble(b)
	if err != nil {
		return dst, err
	}
	if x.IsInf() || y.IsInf() {
		return dst, ErrNotFinite
	}
	sum := x.Add(x, y)
	if sum.IsInf() || sum.MantExp(nil) > longDoubleMax {
		return dst, ErrNotFinite
	}
	return FormatLongDouble(dst, sum), nil
}

// MaxLongDouble returns the largest finite long double.
func MaxLongDouble() *big.Float {
	x := new(big.Float).SetUint64(math.MaxUint64)
	return x.SetMantExp(x, longDoubleMax-longDoubleBits)
}

// FormatLongDouble appends a finite number in the format of AddFloat.
func FormatLongDouble(dst []byte, x *big.Float) []byte {
	start := len(dst)
	dst = x.Append(dst, 'f', 17)
	if bytes.IndexByte(dst[start:], '.') >= 0 {
		dst = bytes.TrimRight(dst, "0")
		dst = bytes.TrimSuffix(dst, []byte("."))
	}
	if string(dst[start:]) == "-0" {
		dst = append(dst[:start], '0')
	}
	return dst
}

// ParseLongDouble parses a number with the precision of a long double.
func ParseLongDouble(text []byte) (*big.Float, error) {
	f, ok := ParseFloat(text)
	if !ok {
		// A number out of the range of float64 may still fit a long double.
		if len(text) == 0 || len(text) > maxFloatText || bytes.IndexByte(text, '_') >= 0 {
			return nil, ErrNotFloat
		}
	} else if math.IsInf(f, 0) {
		return big.NewFloat(f), nil
	}
	x, _, err := big.ParseFloat(string(text), 0, longDoubleBits, big.ToNearestEven)
	if err != nil {
		// Base 0 takes a leading zero for a prefix; strtold does not.
		x, _, err = big.ParseFloat(string(text), 10, longDoubleBits, big.ToNearestEven)
	}
	if err != nil || !ok && (x.IsInf() || x.MantExp(nil) > longDoubleMax) {
		return nil, ErrNotFloat
	}
	if half := new(big.Float).SetMantExp(big.NewFloat(1), longDoubleMin-1); x.Sign() != 0 && new(big.Float).Abs(x).Cmp(half) <= 0 {
		return nil, ErrNotFloat // strtold rounds it to 0 and reports a range error, which Redis rejects
	}
	return x, nil
}
