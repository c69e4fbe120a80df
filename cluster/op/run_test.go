package op

import (
	"testing"

	"kvstore/cluster/vclock"
)

func TestStoredKeyAboveTheLimitWorksUntilItIsDeleted(t *testing.T) {
	var o vclock.Object
	dot := vclock.Dot{Node: 1}
	run := func(length int, effect func(*Call)) error {
		return RunOn(&Op{Write: true, Run: effect}, &Call{Key: make([]byte, length)}, &o, 1, func() vclock.Dot { dot.Time++; return dot })
	}
	put := func(c *Call) { c.Put([]byte("v"), 0) }
	for step, err := range []error{run(MaxKey, put), run(MaxKey+1, put), run(MaxKey+1, (*Call).Remove)} {
		if err != nil {
			t.Errorf("step %d: %v", step, err)
		}
	}
	if run(MaxKey+1, put) == nil {
		t.Error("the key was created again")
	}
}
