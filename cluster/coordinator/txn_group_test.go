package coordinator

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// inProfileScene has three strict nodes with one partition, which a leads.
func inProfileScene(t *testing.T, test func(s *txnScene)) {
	synctest.Test(t, func(t *testing.T) {
		tc := newLeaderlessClusterWith(t, 3, ring.Options{Partitions: 1, N: 3}, strictMode)
		list := tc.preferenceList("")
		for _, n := range list {
			n.SetPrograms(testPrograms{ops: n.node.Options.Ops})
		}
		s := &txnScene{testCluster: tc, a: list[0], b: list[1], c: list[2], tags: strings.NewReplacer()}
		s.expect(s.run(s.a, "set first x; set second x"), "OK,OK,")
		test(s)
	})
}

// create writes keys in the present term, so that no later write has to read a majority.
func (s *txnScene) create(keys ...string) {
	for _, key := range keys {
		s.expect(s.plain(s.a, "set "+key+" 0"), "OK")
	}
}

// evict takes the keys with "cold" in their names out of memory.
func (s *txnScene) evict() {
	for _, n := range s.nodes {
		n.store.mu.Lock()
		n.store.cold = map[string]bool{}
		for key := range n.store.records {
			n.store.cold[key] = strings.Contains(key, "cold")
		}
		n.store.mu.Unlock()
	}
}

func (s *txnScene) votes() uint64 { return s.a.node.Metrics.JournalVotes.Load() }

// crowd starts transactions with a key of their own, and then a common step.
func (s *txnScene) crowd(n int, step string) (all []*clientRequest) {
	for i := range n {
		s.create(fmt.Sprint("own", i))
	}
	for i := range n {
		all = append(all, s.run(s.a, fmt.Sprintf("set own%d x; %s", i, step)))
	}
	return all
}

func TestTransactionsWithAnyCommonKeyShareARun(t *testing.T) {
	for step, last := range map[string]string{"incr common": "OK,20,", "get common": "OK,0,"} {
		inProfileScene(t, func(s *txnScene) {
			s.create("common")
			before := s.votes()
			if s.expect(s.crowd(20, step)[19], last); s.votes()-before != 3 {
				t.Errorf("%s: %d commits, want one each for the first two and one for the rest", step, s.votes()-before)
			}
		})
	}
}

func TestTransactionsOfOtherKeysRunBesideAGroup(t *testing.T) {
	inProfileScene(t, func(s *txnScene) {
		s.create("common")
		s.crowd(5, "incr common")
		before := s.votes()
		r := s.run(s.a, "set first y; set second y")
		if s.votes() == before {
			t.Error("the transaction waits")
		}
		s.expect(r, "OK,OK,")
	})
}

func TestSharedRunSharesNoDelay(t *testing.T) {
	for _, key := range []string{"cold", "slow"} {
		inProfileScene(t, func(s *txnScene) {
			s.create("common", "cold", "slow")
			s.evict()
			script := s.run(s.a, "get slow; sleep 100ms")
			s.crowd(2, "incr common")
			late := s.run(s.a, "get "+key+"; incr common")
			s.flow()
			other := s.run(s.a, "set first y; incr common")
			if waited := s.expect(other, "OK,3,"); waited > time.Millisecond {
				t.Errorf("the key %s has held up another client for %v", key, waited)
			}
			s.expect(late, "0,4,")
			s.expect(script, "0,")
		})
	}
}

func TestColdKeysAreReadAtTheSameTime(t *testing.T) {
	inProfileScene(t, func(s *txnScene) {
		const keys, values = "cold1 cold2 cold3 cold4 cold5 cold6", "0,0,0,0,0,0,"
		s.create(strings.Fields(keys)...)
		for _, c := range []struct {
			program, want string
			reads         time.Duration // one after another
		}{
			{"getall " + keys, values, 4}, // at two replicas: the first key, and then the others
			{"getall " + keys + "; set first y", values + "OK,", 1},
			{"getall " + keys + "; incr cold1; incr cold2; incr cold3", values + "1,1,1,", 2},
		} {
			s.evict()
			if waited := s.expect(s.read(s.a, op.Quorum, c.program), c.want); waited != c.reads*diskTime {
				t.Errorf("%s: %v", c.program, waited)
			}
		}
	})
}

// While an entry is on its way, a follower gets it again only if a small transaction would have to wait.
func TestJournalRepeatsALargeEntryOnlyForASmallOne(t *testing.T) {
	for size, want := range map[int]int{1: 4, 8 << 10: 2} {
		inProfileScene(t, func(s *txnScene) {
			s.create("third", "fourth")
			value, copies := strings.Repeat("v", 8<<10), 0
			s.a.onSend = func(m *wire.Message) error { copies += strings.Count(string(m.Object), value); return nil }
			s.run(s.a, "set first "+value+"; set second x")
			second := s.run(s.a, "set third x; set fourth "+strings.Repeat("x", size))
			if copies != want {
				t.Errorf("%d copies before %d bytes, want %d", copies, size, want)
			}
			s.expect(second, "OK,OK,")
		})
	}
}

func TestFlushAfterAVoteNeedsNoRecovery(t *testing.T) {
	inProfileScene(t, func(s *txnScene) {
		r := s.run(s.a, "set first y; set second y")
		if err := s.flush(); err != nil {
			t.Fatal(err)
		}
		s.expect(r, "OK,OK,")
		if s.expect(s.run(s.a, "get first; get second"), ",,"); s.a.node.Metrics.JournalRecoveries.Load() > 0 {
			t.Error("the journal was recovered")
		}
	})
}

// A new leader stores the journal in its term before its first transaction. That is no record of a client.
func TestTakeoverOfAJournalCountsAsNoCarry(t *testing.T) {
	inProfileScene(t, func(s *txnScene) {
		s.takeDown(s.a)
		s.expect(s.run(s.b, "get missing; get absent"), ",,")
		if n := s.b.node.Metrics.StrictCarries.Load(); n != 0 {
			t.Errorf("%d carries", n)
		}
	})
}
