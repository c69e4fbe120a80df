package sim

import (
	"context"
	"slices"
	"testing"
	"time"

	"kvstore/cluster/liveness"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	stored "kvstore/config/profile"
	"kvstore/storage/key"
	"kvstore/tests/need"
)

func withDynamo(c *Config) { c.Mode, c.Partitions = op.Sloppy, 16 }

// beginMove has an operator ask a node for the profile redis, until one has begun the move.
func (s *scene) beginMove(draw uint64) {
	at := s.anyUp(draw)
	again := func() { s.loop.after(200*time.Millisecond, func() { s.beginMove(draw + 1) }) }
	if at == nil || s.net.IsPaused(at.index) {
		again()
		return
	}
	keeper := at.up().Transition
	s.background.Go(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		defer cancel()
		if keeper.Begin(ctx) != nil {
			again()
		}
	})
}

func (s *scene) allHave(p stored.Profile) bool {
	return !slices.ContainsFunc(s.machines, func(m *machine) bool { return m.up() == nil || m.up().Ring().Profile != p })
}

// isMovedFor returns a function that reports whether all nodes have had the profile redis for so long that no earlier
// request is under way.
func (s *scene) isMovedFor(length time.Duration) func() bool {
	var since time.Time
	return func() bool {
		if since.IsZero() && s.allHave(stored.MovedToRedis) {
			since = time.Now()
		}
		return !since.IsZero() && time.Since(since) >= length
	}
}

// awaitMove waits until tellers can rely on the profile redis, or logs what the move waits for.
func (s *scene) awaitMove(c *tellers) {
	// The branch of a transaction whose node has died can last for a minute, and the move waits for it.
	if s.await(90*time.Second, "the end of the move", c.isStrict) {
		return
	}
	for _, m := range s.machines {
		if node := m.up(); node != nil {
			s.t.Logf("%s: %s", m.name(), node.Transition.Status())
		}
	}
}

// TestMoveToRedis moves a cluster while its nodes die, stall and are cut off. Its clients write at low levels, so
// fallbacks and single replicas have writes that the first strict ones could overrule.
func TestMoveToRedis(t *testing.T) {
	need.MoreSeeds(t)
	eachShape(t, withDynamo, func(s *scene, low, high op.Level) {
		carts := newShop(s, low, high)
		carts.db = key.Sloppy
		moved := newTellers(s, 0, s.isMovedFor(time.Second), low.String(), high.String())
		s.runFor(time.Second)
		carts.strike(1)
		s.loop.after(carts.upTo(2*time.Second), func() { s.beginMove(s.c.Seed) })
		carts.strike(3)
		s.awaitMove(moved)
		carts.strike(1)
		moved.isClosed = true
		carts.closeAndCheck()
		moved.check()
	})
}

// TestMoveFailsNoRequest moves a cluster without faults.
func TestMoveFailsNoRequest(t *testing.T) {
	need.MoreSeeds(t)
	eachShape(t, withDynamo, func(s *scene, low, high op.Level) {
		all := []*tellers{newTellers(s, key.SloppyNumber, never, low.String(), high.String()), newTellers(s, 0, s.isMovedFor(time.Second), low.String(), high.String())}
		all[0].patience, all[1].patience = liveness.Limit, liveness.Limit // contended transactions across regions take seconds
		for i := 0; i < 20 && s.c.Centres == 0; i++ {                     // two regions would take the leads from each other for seconds
			all[1].connect()
		}
		s.runFor(time.Second)
		s.beginMove(s.c.Seed)
		s.awaitMove(all[1])
		s.runFor(time.Second)
		all[0].isClosed, all[1].isClosed = true, true
		s.runFor(liveness.Limit)
		s.converge()
		for _, c := range all {
			if c.check(); len(c.failures) > 0 {
				s.t.Errorf("database %d: %q", c.db, c.failures)
			}
		}
	})
}

// A write that only one replica has, and for which no hint is left, has to reach the others before its key becomes strict.
func TestMoveComparesTheReplicas(t *testing.T) {
	need.Long(t)
	inSeriesScene(t, func(c *Config) { withDynamo(c); c.Machines, c.Members, c.HintBytes = 3, 3, 1 }, func(s manyKeys) {
		alone := manyKeys{s.scene, s.listen(2)}
		s.isolate(2)
		alone.expect(times(200, 0, "quorum call one one incr visits:# -> 1")...)
		for _, m := range s.machines {
			m.up().SetRepair(time.Hour, time.Hour, 1000) // or the usual repair is faster than the move
		}
		s.beginMove(0)
		s.runFor(time.Second)
		if !s.allHave(stored.Dynamo) {
			t.Error("the move has begun without a member")
		}
		s.heal()
		s.await(10*time.Minute, "the end of the move", s.isMovedFor(0)) // at the rate of the repair
		s.machines[2].kill()
		s.expect(times(200, 0, "incr visits:# -> 2")...)
	})
}

// While a move waits, a write that no majority of the replicas can get is refused. The second ring could follow at any
// moment, and the first strict write would overrule it.
func TestMoveRefusesWhatStrictWritesWouldOverrule(t *testing.T) {
	inSeriesScene(t, func(c *Config) { withDynamo(c); c.Machines, c.Members, c.HintBytes = 5, 5, 0 }, func(s manyKeys) {
		replicas := s.preferenceList("{k}")
		s.machines[replicas[0]].kill()
		s.change(replicas[2], "begin the move", func(r *ring.Ring) (*ring.Ring, error) { return ring.SetProfile(r, stored.MovingToRedis) })
		last := manyKeys{s.scene, s.listen(replicas[2])}
		last.expect("quorum call - one incr {k}a -> 1")
		s.machines[replicas[1]].kill()
		s.runFor(6 * time.Second)
		for _, level := range []string{"one", "quorum"} {
			last.expect("select 0 -> OK", "quorum set w "+level+" -> OK", "set {k}a 5 -> NOQUORUM", "incr {k}a -> NOQUORUM",
				"multi -> OK", "incr {k}a -> QUEUED", "incr {k}b -> QUEUED", "exec -> NOQUORUM", "get {k}a -> 1",
				"select 252 -> OK", "set {k}a 5 -> OK", "incr {k}a -> 6")
		}
	})
}
