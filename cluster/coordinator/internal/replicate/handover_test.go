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
	object := func(siblings ...vclock.Sibling) *vclock.Object {
		o := vclock.Object{Siblings: siblings}
		for _, s := range siblings {
			o.Context.Add(s.Dot)
		}
		return &o
	}
	own := event(vclock.String, 1, sentAt)
	for _, c := range []struct {
		name string
		held *vclock.Object
		want bool
	}{
		{"an increment", object(own, event(vclock.Counter, 2, 21)), true},
		{"increments of both holders", object(own, event(vclock.Counter, 1, 11), event(vclock.Counter, 2, 21)), true},
		{"an increment on a later value", object(event(vclock.String, 2, 21), event(vclock.Counter, 2, 22)), true},
		{"an increment from before the request", object(own, event(vclock.Counter, 2, 19)), false},
		{"a value beside it", object(own, event(vclock.String, 2, 21)), false},
		{"two later values", object(event(vclock.String, 2, 21), event(vclock.String, 3, 22)), false},
	} {
		if got := continues(c.held, object(own), askedAt); got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}
