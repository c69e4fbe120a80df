package codec

import (
	"fmt"
	"testing"
)

func TestEveryShortInputFails(t *testing.T) {
	const whole = "\x01\x00\x02\x00\x00\x00\x03\x00\x00\x00\x00\x00\x00\x00\x04\x05\x00\x00\x00\x00\x00\x00\x00\xac\x02\x02ab"
	for n := range len(whole) + 1 {
		r := NewReader([]byte(whole[:n]))
		got := fmt.Sprint(r.Byte(), r.Uint16(), r.Uint32(), r.Uint64(), r.LittleUint64(), r.Uvarint(), r.Bytes())
		if isWhole := got == "1 2 3 4 5 300 [97 98]"; isWhole != (n == len(whole)) || r.Failed() == isWhole || r.More() {
			t.Errorf("%d bytes: %s; failed: %v, left: %q", n, got, r.Failed(), r.Rest())
		}
	}
}

func TestAppendingToAFieldLeavesTheInput(t *testing.T) {
	r := NewReader([]byte("ab"))
	if got := append(r.Take(1), 'x'); string(got)+string(r.Rest()) != "axb" {
		t.Errorf("%q, then %q", got, r.Rest())
	}
}
