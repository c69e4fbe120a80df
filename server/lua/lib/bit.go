package lib

import (
	"fmt"
	"math"
	"math/bits"

	"kvstore/server/lua/vm"
)

func bitLibrary(s *vm.State) *vm.Table {
	return Functions{
		"tohex":   tohex,
		"tobit":   func(s *vm.State) int { return returnBits(s, bitsArg(s, 1)) },
		"bnot":    func(s *vm.State) int { return returnBits(s, ^bitsArg(s, 1)) },
		"bswap":   func(s *vm.State) int { return returnBits(s, bits.ReverseBytes32(bitsArg(s, 1))) },
		"band":    fold(func(a, b uint32) uint32 { return a & b }),
		"bor":     fold(func(a, b uint32) uint32 { return a | b }),
		"bxor":    fold(func(a, b uint32) uint32 { return a ^ b }),
		"lshift":  shift(func(x uint32, n int) uint32 { return x << n }),
		"rshift":  shift(func(x uint32, n int) uint32 { return x >> n }),
		"arshift": shift(func(x uint32, n int) uint32 { return uint32(int32(x) >> n) }),
		"rol":     shift(bits.RotateLeft32),
		"ror":     shift(func(x uint32, n int) uint32 { return bits.RotateLeft32(x, -n) }),
	}.Table(s)
}

// bitsArg returns argument i modulo 2^32. The sum has the rounded number in its lowest bits.
func bitsArg(s *vm.State, i int) uint32 { return uint32(math.Float64bits(s.NumberArg(i) + 3<<51)) }

func returnBits(s *vm.State, x uint32) int { return s.Return(vm.Int(int(int32(x)))) }

func fold(op func(a, b uint32) uint32) vm.Native {
	return func(s *vm.State) int {
		x := bitsArg(s, 1)
		for i := s.Top(); i > 1; i-- {
			x = op(x, bitsArg(s, i))
		}
		return returnBits(s, x)
	}
}

func shift(op func(x uint32, n int) uint32) vm.Native {
	return func(s *vm.State) int { return returnBits(s, op(bitsArg(s, 1), int(bitsArg(s, 2)%32))) }
}

func tohex(s *vm.State) int {
	x, digits, format := bitsArg(s, 1), int64(8), "%08x"
	if s.Top() > 1 {
		digits = int64(int32(bitsArg(s, 2)))
	}
	if digits < 0 {
		digits, format = -digits, "%08X"
	}
	return s.Return(s.Copy(fmt.Sprintf(format, x)[max(8-digits, 0):]))
}
