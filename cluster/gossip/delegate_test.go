package gossip

import (
	"testing"

	"github.com/hashicorp/memberlist"
	"github.com/rs/zerolog"

	"kvstore/cluster/ring"
)

func TestANameIsTakenWhileItsNodeLives(t *testing.T) {
	d, err := newDelegate(Meta{NodeID: 1, Name: "self"}, nil, zerolog.Nop())
	if err != nil {
		t.Fatal(err)
	}
	node := func(id ring.NodeID, name string) *memberlist.Node {
		meta, err := (&Meta{NodeID: id, Name: name}).Append(nil)
		if err != nil {
			t.Fatal(err)
		}
		return &memberlist.Node{Name: id.String(), Meta: meta}
	}
	for i, step := range []struct {
		notify  func(*memberlist.Node)
		id      ring.NodeID
		name    string
		isTaken bool // the name a, afterwards
	}{
		{d.NotifyJoin, 2, "a", true},
		{d.NotifyLeave, 2, "a", false},
		{d.NotifyJoin, 3, "a", true},
		{d.NotifyJoin, 2, "b", true},
		{d.NotifyUpdate, 3, "c", false},
	} {
		step.notify(node(step.id, step.name))
		if err := d.NotifyAlive(node(9, "a")); (err != nil) != step.isTaken {
			t.Errorf("after step %d: %v", i, err)
		}
	}
}
