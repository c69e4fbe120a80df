package wal

import (
	"bytes"
	"testing"
)

const patchBase = "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"

// The bytes of release 0.2.0.
func TestPatchLayout(t *testing.T) {
	value := []byte(patchBase[:10] + "+++" + patchBase[11:])
	want := append(AppendPatch(nil, nil, value)[:checksumSize], "\x00\x0a\x00\x03+++\x33\x03\x00"...)
	if got := AppendPatch(nil, []byte(patchBase), value); !bytes.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	for _, base := range []string{"", patchBase[:40], patchBase[:61] + "!"} {
		if got, err := ApplyPatch(nil, []byte(base), want); err != ErrPatch {
			t.Errorf("the base %q gives %q, %v", base, got, err)
		}
	}
}

func FuzzPatch(f *testing.F) {
	for _, value := range []string{"", patchBase, patchBase[9:], "new" + patchBase, patchBase[:20] + patchBase[30:], patchBase + patchBase, "1234\x00\x05\x7f"} {
		f.Add([]byte(patchBase), []byte(value))
		f.Add([]byte(value), []byte(patchBase))
	}
	f.Fuzz(func(t *testing.T, base, value []byte) {
		_, _ = ApplyPatch(nil, base, value) // any input is a patch that may fail
		if len(value) > MaxPatched {
			return
		}
		if got, err := ApplyPatch(nil, base, AppendPatch(nil, base, value)); err != nil || !bytes.Equal(got, value) {
			t.Errorf("got %q, %v", got, err)
		}
	})
}
