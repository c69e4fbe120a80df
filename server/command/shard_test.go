package command

import (
	"context"
	"strings"
	"testing"

	"kvstore/cluster/keyspace"
	"kvstore/cluster/ring"
	"kvstore/config/profile"
)

// changing is a cluster of the profile redis-cluster in which something happens during a scan.
type changing struct {
	*fakeCluster
	meanwhile func()
}

func (c changing) Ring() *ring.Ring {
	r, _ := ring.SetProfile(c.fakeCluster.Ring(), profile.RedisCluster) // no error without local primaries
	return r
}

func (c changing) Scan(context.Context, keyspace.Query) (keyspace.Page, error) {
	c.meanwhile()
	return keyspace.Page{}, nil
}

func TestFlushOfAShardFailsIfSlotsMove(t *testing.T) {
	f := newFamily(t, 3)
	third := &f.cluster.nodes[2]
	node := changing{f.cluster, func() { third.State = stateAlive }}
	f.env.Topology, f.env.Keys, f.env.Redirects = node, node, true
	third.State = stateDead
	if reply := f.do("flushdb"); !strings.Contains(reply, "ERR "+errSlotsMoved.Error()) {
		t.Errorf("while a master returns: %q", reply)
	}
	if reply := f.do("flushdb"); !strings.Contains(reply, "OK") {
		t.Errorf("after that: %q", reply)
	}
}
