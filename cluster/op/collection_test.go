package op

import (
	"testing"

	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

type flushedAt struct {
	stamps
	at hlc.Timestamp
}

func (f flushedAt) Flushed() hlc.Timestamp { return f.at }

// The head of a key can outlive a flush that has removed its element.
func TestSoleRespectsFlushes(t *testing.T) {
	var o vclock.Object
	dot := vclock.Dot{Node: 1, Time: 9}
	write := &Op{Write: true, Run: func(c *Call) { c.Collection(Hash).Put(nil, []byte("v")) }}
	if err := RunOn(write, new(Call), &o, 0, func() vclock.Dot { dot.Time++; return dot }); err != nil {
		t.Fatal(err)
	}
	for at, want := range map[hlc.Timestamp]bool{9: true, 10: false} {
		var c Run
		c.Load(&o, 0, nil)
		c.OpenWith(flushedAt{at: at}, nil)
		if value, ok := c.Sole(); ok != want || ok && string(value) != "v" {
			t.Errorf("after a flush at %d: %q, %v", at, value, ok)
		}
	}
}
