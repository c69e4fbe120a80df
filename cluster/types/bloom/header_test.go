package bloom

import (
	"errors"
	"math"
	"reflect"
	"slices"
	"testing"
)

func usualHeader() Header {
	first, _ := shapeFor(100, 0.005, maxBytes)
	second, _ := shapeFor(200, 0.0025, maxBytes)
	return Header{flagsOfToday, 2, []Layer{{first, 100}, {second, 7}}}
}

func TestAbsurdHeadersAreRefused(t *testing.T) {
	for name, c := range map[string]struct {
		change func(h *Header)
		want   error
	}{
		"usual":            {func(*Header) {}, nil},
		"no layer":         {func(h *Header) { h.Layers = nil }, ErrMalformed},
		"many layers":      {func(h *Header) { h.Layers = slices.Repeat(h.Layers[:1], 1001) }, ErrOversized},
		"no bytes":         {func(h *Header) { h.Layers[0].Bytes = 0 }, ErrMalformed},
		"an exabyte":       {func(h *Header) { h.Layers[1].Bytes = 1 << 60 }, ErrOversized},
		"many hashes":      {func(h *Header) { h.Layers[0].Hashes = 1 << 30 }, ErrMalformed},
		"no rate":          {func(h *Header) { h.Layers[0].Rate = math.NaN() }, ErrMalformed},
		"negative items":   {func(h *Header) { h.Layers[0].Items = -1 }, ErrMalformed},
		"shrinking layers": {func(h *Header) { slices.Reverse(h.Layers) }, ErrMalformed},
		"no expansion":     {func(h *Header) { h.Expansion = 0 }, ErrMalformed},
		"other hashes":     {func(h *Header) { h.Flags = 1 }, ErrEncoding},
	} {
		h := usualHeader()
		c.change(&h)
		if got, err := DecodeHeader(h.Append(nil)); !errors.Is(err, c.want) || err == nil && !reflect.DeepEqual(got, h) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
}
