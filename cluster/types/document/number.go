package document

import (
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"math"
	"math/big"
	"strconv"
)

// ErrNumber refuses a number that neither an integer of 64 bits nor a float can hold.
const ErrNumber Error = "the number is out of range: numeric overflow"

// FloatOf returns the value of a number.
func FloatOf(number []byte) float64 {
	f, _ := strconv.ParseFloat(string(number), 64) // the only error comes with an infinity
	return f
}

func integerOf(number []byte) *big.Int {
	n, _ := new(big.Int).SetString(string(number), 10)
	return n
}

func fits64(n *big.Int) bool { return n.IsInt64() || n.IsUint64() }

// appendNumber appends the compact spelling of a valid number. An integer beyond 64 bits becomes a float.
func appendNumber(dst, number []byte) []byte {
	const alwaysFits, mayFit = 18, 20 // characters
	isInteger := !bytes.ContainsAny(number, ".eE") && string(number) != "-0" && len(number) <= mayFit
	if isInteger && (len(number) <= alwaysFits || fits64(integerOf(number))) {
		return append(dst, number...)
	}
	return appendFloat(dst, FloatOf(number), 64)
}

// Rounds reports whether Parse changes the value of a number in a JSON text, and not only its spelling.
func Rounds(text []byte) (rounds bool) {
	tokens := jsontext.NewDecoder(bytes.NewBuffer(text[:len(text):len(text)]), jsontext.AllowDuplicateNames(true))
	_ = Try(func() { // Parse refuses what is out of range
		for err := error(nil); err == nil && !rounds; {
			if tokens.PeekKind() != '0' {
				_, err = tokens.ReadToken()
				continue
			}
			var number []byte
			if number, err = tokens.ReadValue(); err == nil {
				rounds = !bytes.Equal(digitsOf(number), digitsOf(appendNumber(nil, number)))
			}
		}
	})
	return rounds
}

// digitsOf returns the significant digits of a number.
func digitsOf(number []byte) []byte {
	if exponent := bytes.IndexAny(number, "eE"); exponent >= 0 {
		number = number[:exponent]
	}
	return bytes.Trim(bytes.Replace(number, []byte("."), nil, 1), "-0")
}

// appendFloat appends the shortest text that stands for a float of some bits: 2.0, 0.00001, 1e-6, 1.5e16.
func appendFloat(dst []byte, f float64, bits int) []byte {
	size := math.Abs(f)
	switch {
	case !(size <= math.MaxFloat64):
		panic(ErrNumber)
	case size != 0 && size < 1e-5, size >= 1e16:
		digits, exponent, _ := bytes.Cut(strconv.AppendFloat(make([]byte, 0, 32), f, 'e', -1, bits), []byte("e"))
		return strconv.AppendInt(append(append(dst, digits...), 'e'), int64(FloatOf(exponent)), 10)
	case f == math.Trunc(f):
		return append(strconv.AppendFloat(dst, f, 'f', -1, bits), ".0"...)
	}
	return strconv.AppendFloat(dst, f, 'f', -1, bits)
}

func compareNumbers(a, b []byte) int {
	order := cmp.Compare(FloatOf(a), FloatOf(b))
	if order == 0 && KindOf(a)|KindOf(b) == Integer && !bytes.Equal(a, b) { // a float has only 53 bits
		return integerOf(a).Cmp(integerOf(b))
	}
	return order
}

// Add returns the sum of two numbers. That of two integers is an integer.
func Add(a, b []byte) []byte {
	if KindOf(a)|KindOf(b) == Integer {
		return exactly((*big.Int).Add, a, b)
	}
	return appendFloat(nil, FloatOf(a)+FloatOf(b), 64)
}

// Multiply is Add for the product.
func Multiply(a, b []byte) []byte {
	if KindOf(a)|KindOf(b) == Integer {
		return exactly((*big.Int).Mul, a, b)
	}
	return appendFloat(nil, FloatOf(a)*FloatOf(b), 64)
}

// Power is Add for a to the power of b. Two integers need an exponent that is not negative.
func Power(a, b []byte) []byte {
	if KindOf(a)|KindOf(b) != Integer {
		return appendFloat(nil, math.Pow(FloatOf(a), FloatOf(b)), 64)
	}
	if b[0] == '-' || math.Abs(FloatOf(a)) > 1 && FloatOf(b) > 64 {
		panic(ErrNumber)
	}
	return exactly(func(z, x, y *big.Int) *big.Int { return z.Exp(x, y, nil) }, a, b)
}

func exactly(operation func(z, x, y *big.Int) *big.Int, a, b []byte) []byte {
	n := integerOf(a)
	if !fits64(operation(n, n, integerOf(b))) {
		panic(ErrNumber)
	}
	return n.Append(nil, 10)
}
