package vclock

import (
	"bytes"
	"testing"
)

func TestOutline(t *testing.T) {
	long := Sibling{Kind: String, Value: bytes.Repeat([]byte("v"), 5000), Deadline: 77}
	var o, got Object
	expect := func(what string, isOne bool) {
		t.Helper()
		b := o.Append(nil)
		for n := range 20 {
			got.DecodeOutline(b[:n], len(b)) // it must not panic
		}
		if ok := got.DecodeOutline(b[:1000], len(b)); ok != isOne {
			t.Errorf("%s: %v", what, ok)
		} else if s := got.Newest(); ok && (len(s.Value)+got.Omitted != 5000 || s.Deadline != 77 || s.Dot != o.NewestDot() || got.Strict != o.Strict) {
			t.Errorf("%s: %d and %d bytes until %d", what, len(s.Value), got.Omitted, s.Deadline)
		}
	}
	write := func(dot Dot, seen *Context) {
		if _, err := o.Update(dot, seen, long); err != nil {
			t.Fatal(err)
		}
	}
	write(Dot{1, 1}, nil)
	expect("plain", true)
	write(Dot{2, 2}, nil)
	expect("with a context", true)
	o.Term = 3
	expect("strict", true)
	write(Dot{3, 3}, new(Context))
	expect("two siblings", false)
	o.Collection.Used = true
	expect("beside a collection", false)
}
