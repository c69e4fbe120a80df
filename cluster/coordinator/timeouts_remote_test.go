package coordinator

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/coordinator/deadline"
	"kvstore/cluster/coordinator/internal/reads"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/liveness"
	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
	"kvstore/cluster/rpc/wire"
)

// The tests of this file continue timeouts_test.go with queries, fallbacks, branches and recoveries at other nodes.

// heldQueries passes no query on until it is released. Like a call, it ends when its node is lost.
type heldQueries struct {
	nodestate.Collections
	node     *nodestate.Node
	released chan struct{}
}

func (h heldQueries) AskQuery(ctx context.Context, to ring.NodeID, request []byte) ([]byte, error) {
	for h.node.UntilLost(to) > 0 {
		select {
		case <-h.released:
			return h.Collections.AskQuery(ctx, to, request)
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(liveness.PingEvery):
		}
	}
	return nil, call.ErrLost
}

// inFallbackScene has four nodes. Of the replicas of A1 only a is up, and b is the fallback.
func inFallbackScene(t *testing.T, test func(s *txnScene)) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestClusterOf(t, 4, 3, func(o *Options) { o.Defaults.Mode = op.Sloppy })
		list := tc.preferenceList("A1")
		tc.takeDown(list[1], list[2])
		fallback := ring.NodeID(1)
		for slices.Contains(list, tc.nodes[fallback]) {
			fallback++
		}
		test(&txnScene{testCluster: tc, a: list[0], b: tc.nodes[fallback], tags: strings.NewReplacer()})
	})
}

func TestQueriesAndFallbacksAreAwaitedWhileTheyAreHeard(t *testing.T) {
	withAndWithout(t, map[string]waitCase{
		"a query at its leader": {inStrictScene, func(s *txnScene) wait {
			s.expect(s.plain(s.a, "incr A1"), "1")
			released := make(chan struct{})
			s.b.node.Options.Collections = heldQueries{s.b.node.Options.Collections, s.b.node, released}
			return wait{s.queryAt(s.b, "A1"), "1", s.a, func(envelope) bool { return false }, func() { close(released) }}
		}},
		"a write at a fallback": {inFallbackScene, func(s *txnScene) wait {
			return wait{s.plain(s.a, "incr A1"), "1", s.b, anyMessage, nil}
		}},
	}, hearing)
}

func (s *txnScene) queryAt(n *testNode, key string) *clientRequest {
	r, name := &clientRequest{done: make(chan struct{})}, []byte(s.tags.Replace(key))
	r.Op, r.Done = n.node.Options.Ops["get"], r
	k := replica.Key{Token: ring.TokenOf(0, name), Name: name}
	n.writes.StartQuery(&r.Request, reads.Query{Key: k, Strict: true, Pending: true})
	return r
}

// refusedQueries answers as other replicas do while none of them can use its lead.
type refusedQueries struct{ nodestate.Collections }

func (refusedQueries) AskQuery(context.Context, ring.NodeID, []byte) ([]byte, error) {
	return wire.Append(nil, &wire.Message{Kind: wire.WriteReply, Status: message.StatusOf(op.ErrChanging)}), nil
}

func TestQueryTakesNoLeadWhileSlowWorkGetsOn(t *testing.T) {
	for _, getsOn := range []bool{true, false} {
		inStrictScene(t, func(s *txnScene) {
			s.expect(s.plain(s.a, "incr A1"), "1")
			s.b.node.Options.Collections = refusedQueries{s.b.node.Options.Collections}
			pass := func() {
				s.holdFor(500*time.Millisecond, func(envelope) bool { return false }, func() {
					if getsOn {
						s.b.node.Progress.Moved()
					}
				})
			}
			pass()
			r := s.queryAt(s.b, "A1")
			if pass(); r.finished() == getsOn {
				t.Errorf("with progress: %v; a replica has answered in the leader's place: %v", getsOn, r.finished())
			}
			s.flowFor(longWait)
		})
	}
}

// The other replicas leave the lead to it because of slow work, so it has to answer although it lacks the key.
func TestBusyLeaderAnswersQueriesWhileItIsFilled(t *testing.T) {
	inStrictScene(t, func(s *txnScene) {
		s.expect(s.plain(s.a, "incr A1"), "1")
		s.flowFor(time.Second)
		name := []byte(s.tags.Replace("A1"))
		key := replica.Key{Token: ring.TokenOf(0, name), Name: name}
		s.a.store.mu.Lock()
		clear(s.a.store.records)
		s.a.store.mu.Unlock()
		s.a.node.SetFilled(s.ring.PartitionOf(key.Token), false)
		s.expect(s.plain(s.a, "incr A2"), "1")
		pass := func() { s.holdFor(500*time.Millisecond, func(envelope) bool { return false }, s.b.node.Progress.Moved) }
		pass()
		r := &clientRequest{done: make(chan struct{})}
		r.Op, r.Done = s.b.node.Options.Ops["get"], r
		s.b.writes.StartQuery(&r.Request, reads.Query{Key: key, Strict: true})
		if pass(); !r.finished() {
			t.Error("the query waits for the end of that work")
		}
		s.expect(r, "1")
	})
}

// As a leader, an incomplete copy would adopt what a single replica has.
func TestQueryOfAMinorityIsNotForTheLeader(t *testing.T) {
	inStrictScene(t, func(s *txnScene) {
		s.expect(s.plain(s.a, "incr A1"), "1")
		name := []byte(s.tags.Replace("A1"))
		key := replica.Key{Token: ring.TokenOf(0, name), Name: name}
		s.a.node.SetFilled(s.ring.PartitionOf(key.Token), false)
		s.a.node.Options.Collections = refusedQueries{s.a.node.Options.Collections}
		pass := func() { s.holdFor(500*time.Millisecond, func(envelope) bool { return false }, s.a.node.Progress.Moved) }
		pass()
		r := &clientRequest{done: make(chan struct{})}
		r.Op, r.Done, r.Effective.R = s.a.node.Options.Ops["get"], r, 1
		s.a.writes.StartQuery(&r.Request, reads.Query{Key: key})
		pass()
		if s.flowFor(longWait); !r.finished() || !errors.Is(r.Err, op.ErrNoQuorum) {
			t.Errorf("the query has %q, %v", r.Out, r.Err)
		}
	})
}

func TestSlowBranchShowsThatItRuns(t *testing.T) {
	inTxnScene(t, func(s *txnScene) {
		time.Sleep(longWait)
		if s.expect(s.run(s.a, "alone A1; slow B1; incr B1"), ",1,") > 4*time.Second {
			s.t.Error("the slow step has run twice")
		}
	})
}

func TestKeysThatLeaveTheCacheNeedNoRecovery(t *testing.T) { commitOnASlowDisk(t, nil, 0) }

// After an error the effects are merged from the journal.
func TestRecoveryHasItsTimeAfterASlowMerge(t *testing.T) {
	commitOnASlowDisk(t, errors.New("a read fails"), 1)
}

// endMarks makes the runs at a load their keys again, as after writes of other keys in their stripes.
func (s *txnScene) endMarks() {
	_ = s.a.node.Options.Replica.Abandon(1, 0, func() error { return nil }) // it returns that nil
}

// commitOnASlowDisk lets the keys of a transaction leave the cache after its vote. Reading them takes longer than a
// timeout.
func commitOnASlowDisk(t *testing.T, firstRead error, want uint64) {
	inStrictScene(t, func(s *txnScene) {
		s.expect(s.run(s.a, "incr A1; incr A2"), "1,1,")
		s.flow()
		r := s.run(s.a, "incr A1; incr A2")
		s.holdFor(deadline.Every, anyMessage, func() {}) // the vote is stored and sent
		s.endMarks()
		release := s.a.hangDisk()
		s.a.store.mu.Lock()
		s.a.store.nextTryErr = firstRead
		s.a.store.mu.Unlock()
		s.flowFor(longWait)
		release()
		s.holdFor(5*deadline.Every, anyMessage, func() {})
		s.expect(r, "2,2,")
		s.flowFor(longWait)
		recoveries, hinted := s.a.node.Metrics.JournalRecoveries.Load(), s.a.hintTargets(s.tags.Replace("A1"))
		if recoveries != want || len(hinted) > 0 {
			t.Errorf("%d recoveries and hints for %v, want %d and none", recoveries, hinted, want)
		}
	})
}

func TestTombstoneThatGoesAfterTheVoteNeedsNoRecovery(t *testing.T) {
	for write, want := range map[string][2]string{"incr A1": {"1,", "2,"}, "push A1 2000": {"2000,", "4000,"}} {
		inStrictScene(t, func(s *txnScene) {
			addWriteOps(s.a.node.Options.Ops)
			s.expect(s.run(s.a, "incr A1; incr A2"), "1,1,")
			s.expect(s.run(s.a, "del A1"), ",")
			s.flow()
			r := s.run(s.a, write+"; incr A2")
			s.holdFor(deadline.Every, anyMessage, func() {}) // the vote is stored and sent
			s.a.store.mu.Lock()
			before := len(s.a.store.records)
			maps.DeleteFunc(s.a.store.records, func(k string, _ []byte) bool { return strings.Contains(k, s.tags.Replace("A1")) })
			removed := before - len(s.a.store.records)
			s.a.store.mu.Unlock()
			s.endMarks()
			s.expect(r, want[0]+"2,")
			s.expect(s.run(s.a, write), want[1])
			if recoveries := s.a.node.Metrics.JournalRecoveries.Load(); recoveries > 0 || removed != 1 {
				t.Errorf("%s: %d recoveries after the removal of %d records", write, recoveries, removed)
			}
		})
	}
}
