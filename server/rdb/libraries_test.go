package rdb

import (
	"errors"
	"strings"
	"testing"
)

func TestPayloadsOfLibraries(t *testing.T) {
	const limit = 100
	valid := SealLibraries([]string{"one", "two"})
	if codes, err := DecodeLibraries(valid, limit); err != nil || len(codes) != 2 || string(codes[1]) != "two" {
		t.Errorf("%q, %v", codes, err)
	}
	for name, c := range map[string]struct {
		payload []byte
		want    error
	}{
		"no library":     {SealLibraries(nil), nil},
		"nothing":        {nil, ErrChecksum},
		"cut short":      {valid[1:], ErrChecksum},
		"a key":          {Seal(AppendString([]byte{byte(String)}, []byte("v"))), ErrFormat},
		"a false length": {Seal([]byte{recordLibrary, 9, 'x'}), ErrFormat},
		"too long":       {SealLibraries([]string{strings.Repeat("x", limit/2), strings.Repeat("y", limit/2)}), ErrTooLarge},
	} {
		if _, err := DecodeLibraries(c.payload, limit); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
}
