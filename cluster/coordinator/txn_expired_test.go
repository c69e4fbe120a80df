package coordinator

import (
	"slices"
	"strings"
	"testing"
	"time"

	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
)

// expiries has the keys whose expired values the writes of a node report, without their hash tags.
type expiries struct{ keys []string }

func (*expiries) Stored(replica.Key, bool)  {}
func (*expiries) Expired(replica.Key, bool) {}

func (e *expiries) changed(c *nodestate.Change) {
	if _, name, _ := strings.Cut(string(c.Key.Name), "}"); c.Expired {
		e.keys = append(e.keys, name)
	}
}

// briefLife is the life of a value that the operation brief puts.
const briefLife = 10 * time.Millisecond

// observeExpiries makes node a report expired values, and adds the operation brief.
func (s *txnScene) observeExpiries() *expiries {
	seen, o := new(expiries), &s.a.node.Options
	o.Changed = seen.changed
	o.Replica.SetObserver(seen)
	o.Replica.ObserveDeadlines(true)
	s.a.node.SetNotifies(op.EventExpired)
	o.Ops["brief"] = &op.Op{Name: "brief", Write: true, Depends: op.Never, Run: func(c *op.Call) {
		c.Put(c.Args[2], c.Now+briefLife.Milliseconds())
	}}
	return seen
}

// expireUnsettled lets the brief values expire, and unsettles the partition of A at node a, as a new ring does.
func (s *txnScene) expireUnsettled() {
	time.Sleep(2 * briefLife)
	s.a.node.Note(owner.Stale, s.ring.PartitionOf(ring.TokenOf(0, []byte(s.tags.Replace("A")))))
}

func TestTransactionReportsExpiryOfUnsettledCopy(t *testing.T) {
	programs := map[string]string{
		"set Ak 2":           "OK,",
		"set Ak 2; set Aj 2": "OK,OK,",
		"set Bj 2; set Ak 2": "OK,OK,",
	}
	for _, mode := range []op.Mode{op.Sloppy, op.Strict} {
		for program, reply := range programs {
			inTxnScene(t, func(s *txnScene) {
				seen, levels := s.observeExpiries(), op.Levels{Mode: mode}
				s.expect(s.submit(s.a, op.Transaction, levels, "brief Ak 1"), ",")
				s.expireUnsettled()
				s.expect(s.submit(s.b, op.Transaction, levels, program), reply)
				if !slices.Equal(seen.keys, []string{"k"}) {
					t.Errorf("%v, %s: %q have expired, want k", mode, program, seen.keys)
				}
			})
		}
	}
}

// The local copy of Asaved has missed the write that took its deadline away.
func TestTransactionReportsNoExpiryThatReplicasDeny(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		seen := s.observeExpiries()
		s.expect(s.run(s.a, "brief Asaved 1; brief Ak 1"), ",,")
		s.b.node.SetReach(s.a.id, quorum.Down)
		s.plain(s.b, "set Asaved 2")
		s.deliverExcept(s.a)
		s.takeAll()
		s.b.node.SetReach(s.a.id, quorum.Up)
		s.expireUnsettled()
		s.expect(s.run(s.a, "set Asaved 3; set Ak 3"), "OK,OK,")
		if !slices.Equal(seen.keys, []string{"k"}) {
			t.Errorf("%q have expired, want k", seen.keys)
		}
	})
}

func TestTransactionReportsNoExpiryWithoutAQuorum(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		seen := s.observeExpiries()
		s.expect(s.run(s.a, "brief Ak 1"), ",")
		s.expireUnsettled()
		r := s.run(s.a, "set Ak 2")
		s.takeAll()
		s.expect(r, op.ErrTimeout)
		if s.holds(s.a, "Ak", "2"); len(seen.keys) > 0 {
			t.Errorf("%q have expired", seen.keys)
		}
	})
}
