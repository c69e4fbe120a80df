package replicate

import (
	"testing"

	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

func TestContinues(t *testing.T) {
	const sentAt, askedAt = 10, 20
	event := func(kind vclock.Kind, node vclock.Incarnation, at hlc.Timestamp) vclock.Sibling {
		return vclock.Sibling{Kind: kind, Dot: vclock.Dot{Node: node, Time: at}}
	}
	encode := func(siblings ...vclock.Sibling) []byte {
		o := vclock.Object{Siblings: siblings}
		for _, s := range siblings {
			o.Context.Add(s.Dot)
		}
		return o.Append(nil)
	}
	own := event(vclock.String, 1, sentAt)
	for _, c := range []struct {
		name string
		held []byte
		want bool
	}{
		{"an increment", encode(own, event(vclock.Counter, 2, 21)), true},
		{"increments of both holders", encode(own, event(vclock.Counter, 1, 11), event(vclock.Counter, 2, 21)), true},
		{"an increment on a later value", encode(event(vclock.String, 2, 21), event(vclock.Counter, 2, 22)), true},
		{"an increment from before the request", encode(own, event(vclock.Counter, 2, 19)), false},
		{"a value beside it", encode(own, event(vclock.String, 2, 21)), false},
		{"two later values", encode(event(vclock.String, 2, 21), event(vclock.String, 3, 22)), false},
		{"no object", []byte{0xff}, false},
	} {
		if got := continues(c.held, encode(own), askedAt); got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}
