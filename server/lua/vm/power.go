package vm

import "math"

// These functions compute with about 80 bits and round once, so they return the nearest float64.
// The C library of Redis nearly always does. Those of package math miss it often enough to change
// what scripts compute: math.Pow(8, 1.0/3) is less than 2.

// Pow returns x to the power of y, with the special cases of math.Pow.
func Pow(x, y float64) float64 {
	// Up to these bounds, no product of powerByProducts overflows or loses bits by underflow.
	const maxFactors, maxExponent = 1024, 900
	whole := y == math.Trunc(y)
	if x == 0 || x == 1 || !IsFinite(x) || !IsFinite(y) || x < 0 && !whole {
		return math.Pow(x, y)
	}
	_, exponent := math.Frexp(x)
	if n := math.Abs(y); whole && n <= maxFactors && n*(math.Abs(float64(exponent))+1) <= maxExponent {
		return powerByProducts(x, int(y))
	}
	// The bound keeps the product finite. Beyond it, every power but that of -1 is 0 or infinite.
	power := logarithm(math.Abs(x)).times(wide{high: max(min(y, 0x1p70), -0x1p70)}).exp()
	if x < 0 && math.Mod(y, 2) != 0 {
		return -power
	}
	return power
}

// Exp returns e to the power of x.
func Exp(x float64) float64 { return wide{high: x}.exp() }

// Log returns the natural logarithm of x.
func Log(x float64) float64 {
	if x <= 0 || !IsFinite(x) {
		return math.Log(x)
	}
	return logarithm(x).high
}

// Log10 returns the decimal logarithm of x. It is exact for powers of ten, so scripts can count digits.
func Log10(x float64) float64 {
	const ln10 = 0x1.26bb1bbb55516p+1
	if x <= 0 || !IsFinite(x) {
		return math.Log10(x)
	}
	return logarithm(x).over(wide{ln10, math.Ln10 - ln10}).high
}

// powerByProducts is faster than a logarithm, and exact for results of up to 106 bits.
func powerByProducts(x float64, n int) float64 {
	power, square := wide{high: 1}, wide{high: x}
	for rest := max(n, -n); rest > 0; rest /= 2 {
		if rest%2 == 1 {
			power = power.times(square)
		}
		square = square.times(square)
	}
	if n < 0 {
		power = wide{high: 1}.over(power)
	}
	return power.high
}

// wide is the sum of two numbers, of which high is that sum rounded. It has twice the bits of a
// float64. Conversions in its methods keep the compiler from fusing operations.
type wide struct{ high, low float64 }

// exactSum returns a+b without rounding.
func exactSum(a, b float64) wide {
	sum := a + b
	fromB := sum - a
	return wide{sum, (a - (sum - fromB)) + (b - fromB)}
}

func (a wide) plus(b wide) wide {
	sum := exactSum(a.high, b.high)
	return exactSum(sum.high, sum.low+(a.low+b.low))
}

func (a wide) times(b wide) wide {
	product := float64(a.high * b.high)
	return exactSum(product, math.FMA(a.high, b.high, -product)+(float64(a.high*b.low)+float64(a.low*b.high)))
}

func (a wide) over(b wide) wide {
	quotient := a.high / b.high
	return exactSum(quotient, (math.FMA(-quotient, b.high, a.high)+a.low-float64(quotient*b.low))/b.high)
}

// timesLn2 returns n·ln 2.
func timesLn2(n float64) wide {
	const high = 0x1.62e42fefa39efp-1
	return wide{high, math.Ln2 - high}.times(wide{high: n})
}

// logarithm returns ln x for a positive, finite x. With x = m·2^n and s = (m-1)/(m+1), that is
// n·ln 2 + 2s·(1 + s²/3 + s⁴/5 + …).
func logarithm(x float64) wide {
	m, n := math.Frexp(x)
	if m < math.Sqrt2/2 {
		m, n = 2*m, n-1
	}
	s := wide{high: m - 1}.over(exactSum(m, 1))
	square, series := s.times(s), wide{}
	for divisor := 33.0; divisor > 0; divisor -= 2 { // s² < 2^-5, so each term adds five bits
		series = series.times(square).plus(wide{high: 2}.over(wide{high: divisor}))
	}
	return timesLn2(float64(n)).plus(series.times(s))
}

// exp returns e^a. With a = n·ln 2 + r, that is 2^n·(1 + r·(1 + r/2·(1 + r/3·…))).
func (a wide) exp() float64 {
	if !(math.Abs(a.high) < 800) {
		return math.Exp(a.high) // 0, infinite or not a number
	}
	n := math.Round(a.high / math.Ln2)
	r, series := a.plus(timesLn2(-n)), wide{high: 1}
	for divisor := 17.0; divisor > 0; divisor-- { // |r| < 0.35, so the next term is below 2^-79
		series = series.times(r.over(wide{high: divisor})).plus(wide{high: 1})
	}
	return math.Ldexp(series.high, int(n))
}
