package lib

import (
	"fmt"
	"math"

	"kvstore/server/lua/vm"
)

// jsonOptions are the settings of cjson. A switch is off, on or, for encodeInvalid, asNull.
type jsonOptions struct {
	sparseConvert, sparseRatio, sparseSafe int
	encodeDepth, decodeDepth               int
	encodeInvalid, decodeInvalid           int
	precision, keepBuffer                  int
}

const (
	off = iota
	on
	asNull

	// maxJSONDepth bounds the recursion, whatever the settings are.
	maxJSONDepth = vm.MaxResults / 2
)

var defaultJSON = jsonOptions{
	sparseRatio: 2, sparseSafe: 10, encodeDepth: 1000, decodeDepth: 1000, decodeInvalid: on, precision: vm.Precision, keepBuffer: on,
}

func jsonLibrary(s *vm.State, o *jsonOptions) *vm.Table {
	t := Functions{
		"encode": o.encode, "decode": o.decode,
		"encode_sparse_array": configure(toggle(&o.sparseConvert, on),
			integer(&o.sparseRatio, 0, math.MaxInt32), integer(&o.sparseSafe, 0, math.MaxInt32)),
		"encode_max_depth":        configure(integer(&o.encodeDepth, 1, math.MaxInt32)),
		"decode_max_depth":        configure(integer(&o.decodeDepth, 1, math.MaxInt32)),
		"encode_number_precision": configure(integer(&o.precision, 1, vm.Precision)),
		"encode_keep_buffer":      configure(toggle(&o.keepBuffer, on)),
		"encode_invalid_numbers":  configure(toggle(&o.encodeInvalid, asNull)),
		"decode_invalid_numbers":  configure(toggle(&o.decodeInvalid, on)),
		"new":                     func(s *vm.State) int { return s.Return(jsonLibrary(s, new(defaultJSON)).Value()) },
	}.Table(s)
	t.SetField(s, "null", vm.Null())
	t.SetField(s, "_NAME", vm.String("cjson"))
	t.SetField(s, "_VERSION", vm.String("2.1.0"))
	return t
}

// setting changes an option to argument i unless that is nil, and returns the option.
type setting func(s *vm.State, i int) vm.Value

func configure(settings ...setting) vm.Native {
	return func(s *vm.State) int {
		s.Check(s.Top() <= len(settings), len(settings)+1, "found too many arguments")
		s.SetTop(len(settings))
		for i, set := range settings {
			s.Push(set(s, i+1))
		}
		return len(settings)
	}
}

func integer(option *int, least, most int) setting {
	return func(s *vm.State, i int) vm.Value {
		n := s.IntArgOr(i, *option)
		s.Check(least <= n && n <= most, 1, fmt.Sprintf("expected integer between %d and %d", least, most))
		*option = n
		return vm.Int(n)
	}
}

func toggle(option *int, most int) setting {
	return func(s *vm.State, i int) vm.Value {
		switch v := s.Arg(i); {
		case v.IsNil():
		case v.Kind() != vm.KindBool:
			*option = optionArg(s, i, []string{"off", "on", "null"}[:most+1]...)
		case v.Truth():
			*option = on
		default:
			*option = off
		}
		if *option == asNull {
			return vm.String("null")
		}
		return vm.Bool(*option == on)
	}
}
