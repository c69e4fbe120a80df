package lib

import (
	"math"

	"kvstore/server/lua/vm"
)

func mathLibrary(s *vm.State, g *generator) *vm.Table {
	const degree = math.Pi / 180
	fs := Functions{
		"random": g.random, "randomseed": g.seed,
		"min":   extreme(func(a, b float64) bool { return a < b }),
		"max":   extreme(func(a, b float64) bool { return a > b }),
		"ldexp": func(s *vm.State) int { return s.Return(vm.Number(math.Ldexp(s.NumberArg(1), s.IntArg(2)))) },
		"frexp": func(s *vm.State) int {
			fraction, exponent := math.Frexp(s.NumberArg(1))
			return s.Return(vm.Number(fraction), vm.Int(exponent))
		},
		"modf": func(s *vm.State) int {
			whole, fraction := math.Modf(s.NumberArg(1))
			if math.IsInf(whole, 0) {
				fraction = math.Copysign(0, whole)
			}
			return s.Return(vm.Number(whole), vm.Number(fraction))
		},
	}
	for name, f := range map[string]func(float64) float64{
		"abs": math.Abs, "ceil": math.Ceil, "floor": math.Floor, "sqrt": math.Sqrt, "exp": vm.Exp, "log": vm.Log, "log10": vm.Log10,
		"sin": math.Sin, "cos": math.Cos, "tan": math.Tan, "asin": math.Asin, "acos": math.Acos, "atan": math.Atan,
		"sinh": math.Sinh, "cosh": math.Cosh, "tanh": math.Tanh,
		"deg": func(x float64) float64 { return x / degree },
		"rad": func(x float64) float64 { return x * degree },
	} {
		fs[name] = func(s *vm.State) int { return s.Return(vm.Number(f(s.NumberArg(1)))) }
	}
	for name, f := range map[string]func(a, b float64) float64{"fmod": math.Mod, "mod": math.Mod, "pow": vm.Pow, "atan2": math.Atan2} {
		fs[name] = func(s *vm.State) int { return s.Return(vm.Number(f(s.NumberArg(1), s.NumberArg(2)))) }
	}
	t := fs.Table(s)
	t.SetField(s, "pi", vm.Number(math.Pi))
	t.SetField(s, "huge", vm.Number(math.Inf(1)))
	return t
}

func extreme(beats func(a, b float64) bool) vm.Native {
	return func(s *vm.State) int {
		best := s.NumberArg(1)
		for i := 2; i <= s.Top(); i++ {
			if f := s.NumberArg(i); beats(f, best) {
				best = f
			}
		}
		return s.Return(vm.Number(best))
	}
}

// generator is POSIX's lrand48, so a seed gives the same numbers as in Redis.
type generator uint64

func (g *generator) seed(s *vm.State) int {
	*g = generator(uint32(vm.Truncate(s.NumberArg(1))))<<16 | 0x330e
	return 0
}

func (g *generator) random(s *vm.State) int {
	*g = (*g*0x5deece66d + 0xb) % (1 << 48)
	r := float64(*g>>17%math.MaxInt32) / math.MaxInt32
	low := 1
	switch s.Top() {
	case 0:
		return s.Return(vm.Number(r))
	case 1:
	case 2:
		low = s.IntArg(1)
	default:
		s.Fail("wrong number of arguments")
	}
	high := s.IntArg(s.Top())
	s.Check(low <= high, s.Top(), "interval is empty")
	return s.Return(vm.Int(low + int(r*float64(high-low+1))))
}
