package coordinator

import (
	"strings"
	"testing"

	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock"
	"kvstore/tests/need"
)

func TestLargeEffectsPassThroughAnOverflowRecord(t *testing.T) {
	need.Long(t)
	large := strings.Repeat("x", 5<<20)
	for _, key := range []string{"A2", "B2"} { // at the node of the program, and at another one
		inStrictScene(t, func(s *txnScene) {
			s.expect(s.run(s.a, "incr A1; set "+key+" "+large), "1,OK,")
			s.expect(s.run(s.a, "incr A1; get "+key), "2,"+large+",")
			if votes := s.a.node.Metrics.JournalVotes.Load(); votes != 2 {
				t.Errorf("%s: %d of 2 transactions have voted", key, votes)
			}
		})
	}
}

// Effects are decided only behind the term of their journal.
func TestNothingFollowsTheRecordOfAJournal(t *testing.T) {
	inStrictScene(t, func(s *txnScene) {
		v, k := s.a.node.View(), replica.Key{Token: ring.TokenOf(0, []byte("k")), Name: []byte("k")}
		journal := s.a.node.JournalKey(v, v.Ring.PartitionOf(k.Token))
		o := &vclock.Object{Term: 1}
		if _, err := o.Update(vclock.Dot{Node: 1, Time: 2}, nil, vclock.Sibling{Kind: vclock.String}); err != nil {
			t.Fatal(err)
		}
		entries := message.AppendEntry(message.AppendEntry(nil, 0, journal, o.Append(nil)), 0, k, o.Append(nil))
		if _, err := s.a.reads.MergeEntries(v, journal, entries); err != wire.ErrMalformed {
			t.Errorf("the merge has ended with %v", err)
		}
	})
}
