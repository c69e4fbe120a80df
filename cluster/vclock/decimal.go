package vclock

import (
	"bytes"
	"math/big"
	"strconv"
	"strings"
)

// Decimal is an exact decimal number, so the order of additions does not change a sum. The zero Decimal is 0.
type Decimal struct {
	digits *big.Int // never changed; nil for 0
	scale  int      // how many of them follow the point
}

// maxDecimal bounds the text of a number and its exponent. It is the bound of INCRBYFLOAT.
const maxDecimal = 5 << 10

// ParseDecimal parses digits with an optional sign, point and exponent.
func ParseDecimal(text []byte) (d Decimal, ok bool) {
	if len(text) > maxDecimal {
		return Decimal{}, false
	}
	if i := bytes.IndexAny(text, "eE"); i >= 0 {
		exponent, err := strconv.Atoi(string(text[i+1:]))
		if err != nil || exponent > maxDecimal || exponent < -maxDecimal {
			return Decimal{}, false
		}
		text, d.scale = text[:i], -exponent
	}
	plain, ok := parsePlain(string(text))
	if d.digits, d.scale = plain.digits, d.scale+plain.scale; d.scale < 0 {
		d = Decimal{d.at(0), 0}
	}
	return d, ok
}

// parsePlain parses the output of Append. Any other text is 0.
func parsePlain(text string) (d Decimal, ok bool) {
	whole, fraction, _ := strings.Cut(text, ".")
	if text == "" || strings.ContainsAny(fraction, "+-") {
		return Decimal{}, false
	}
	if d.digits, ok = new(big.Int).SetString(whole+fraction, 10); !ok {
		return Decimal{}, false
	}
	d.scale = len(fraction)
	return d, true
}

// DecimalOf returns the shortest number that Float turns into f, which must be finite.
func DecimalOf(f float64) Decimal {
	d, _ := parsePlain(strconv.FormatFloat(f, 'f', -1, 64))
	return d
}

// at returns the digits of d with a scale that is at least its own.
func (d Decimal) at(scale int) *big.Int {
	switch {
	case d.digits == nil:
		return new(big.Int)
	case scale == d.scale:
		return d.digits
	}
	power := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(scale-d.scale)), nil)
	return power.Mul(power, d.digits)
}

// Plus returns d+e.
func (d Decimal) Plus(e Decimal) Decimal {
	scale := max(d.scale, e.scale)
	return Decimal{new(big.Int).Add(d.at(scale), e.at(scale)), scale}
}

// Minus returns d-e.
func (d Decimal) Minus(e Decimal) Decimal {
	scale := max(d.scale, e.scale)
	return Decimal{new(big.Int).Sub(d.at(scale), e.at(scale)), scale}
}

// Append appends d as INCRBYFLOAT prints it: without an exponent or trailing zeros.
func (d Decimal) Append(dst []byte) []byte {
	digits, isNegative := strings.CutPrefix(d.at(d.scale).String(), "-")
	if isNegative {
		dst = append(dst, '-')
	}
	digits = strings.Repeat("0", max(d.scale+1-len(digits), 0)) + digits
	point := len(digits) - d.scale
	dst = append(dst, digits[:point]...)
	if fraction := strings.TrimRight(digits[point:], "0"); fraction != "" {
		dst = append(append(dst, '.'), fraction...)
	}
	return dst
}

// Float returns the nearest float, which may be infinite.
func (d Decimal) Float() float64 {
	f, _ := strconv.ParseFloat(string(d.Append(nil)), 64)
	return f
}
