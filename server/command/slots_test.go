package command

import (
	"context"
	"testing"

	"kvstore/cluster/keyspace"
	"kvstore/cluster/ring"
)

// scanned records the slots of the last Scan.
type scanned struct {
	*fakeCluster
	slots []ring.SlotRange
}

func (s *scanned) Scan(ctx context.Context, q keyspace.Query) (keyspace.Page, error) {
	s.slots = q.Slots
	return s.fakeCluster.Scan(ctx, q)
}

func (s *scanned) RandomKey(ctx context.Context, q keyspace.Query) ([]byte, error) {
	s.slots = q.Slots
	return s.fakeCluster.RandomKey(ctx, q)
}

// TestMastersAnswerForEachSlotOnce checks the slots that three nodes answer for, one of which is
// dead. With redirects the nodes together cover each slot once. Without redirects each node covers
// all slots.
func TestMastersAnswerForEachSlotOnce(t *testing.T) {
	const dead = 3
	for _, redirects := range []bool{false, true} {
		answers := map[string][ring.Slots]int{}
		for _, self := range []int{1, 2} {
			f := newFamily(t, 3)
			f.cluster.self = testMember(self)
			f.cluster.nodes[dead-1].State = stateDead
			node := &scanned{fakeCluster: f.cluster}
			f.env.Keys, f.env.Redirects = node, redirects
			for _, command := range [][]string{{"dbsize"}, {"info", "keyspace"}, {"scan", "0"}, {"keys", "*"}, {"randomkey"}} {
				f.cluster.asked, node.slots = nil, nil
				f.do(command...)
				times := answers[command[0]]
				for _, r := range append(f.cluster.asked, node.slots...) {
					for slot := r.First; slot <= r.Last; slot++ {
						times[slot]++
					}
				}
				answers[command[0]] = times
			}
		}
		want := 2
		if redirects {
			want = 1
		}
		for command, times := range answers {
			for slot, n := range times {
				if n != want {
					t.Fatalf("redirects %v: %s is about slot %d %d times, want %d", redirects, command, slot, n, want)
				}
			}
		}
	}
}
