package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
	"kvstore/storage"
	"kvstore/tests/need"
)

// flushScene has five nodes of the profile redis, and two keys of different partitions.
type flushScene struct {
	*scene
	x, y             string
	leader, follower *machine // the first leads x, and the second holds both keys and leads neither
	client           *listener
}

func inFlushScene(t *testing.T, fsync storage.SyncPolicy, act func(*flushScene)) {
	wardScene(t, *fromSeed, ward{5, "redis", op.Strict}, fsync, func(s *scene, _ *machine) {
		f := &flushScene{scene: s, x: "x"}
		xs := s.preferenceList(f.x)
		f.leader, f.follower = s.machines[xs[0]], s.machines[xs[1]]
		for i := 0; f.y == ""; i++ {
			key := fmt.Sprint("y", i)
			if ys := s.preferenceList(key); ys[0] != xs[0] && slices.Contains(ys[1:], xs[1]) {
				f.y = key
			}
		}
		f.client = s.listen(s.preferenceList(f.y)[0])
		f.client.do(f.spread())
		s.runFor(3 * time.Second)
		act(f)
	})
}

func (f *flushScene) spread() string { return fmt.Sprint("mset ", f.x, " 1 ", f.y, " 1") }

func (f *flushScene) inOnePartition() string { return fmt.Sprint("mset {", f.x, "}a 1 {", f.x, "}b 1") }

// slowest repeats a command for a time.
func (f *flushScene) slowest(command string, length time.Duration) (slowest time.Duration) {
	for end := time.Now().Add(length); time.Now().Before(end); f.runFor(10 * time.Millisecond) {
		began := time.Now()
		if reply := f.client.do(command); reply.Type == redcon.Error {
			f.t.Errorf("%s: %s", command, reply.String())
		}
		slowest = max(slowest, time.Since(began))
	}
	return slowest
}

// mostFlushes returns the flushes of the node that makes most of them during a function.
func (f *flushScene) mostFlushes(during func()) (most int64) {
	before := make(map[*machine]int64)
	for _, m := range f.machines {
		before[m] = m.up().Storage.Metrics().Syncs
	}
	during()
	for _, m := range f.machines {
		most = max(most, m.up().Storage.Metrics().Syncs-before[m])
	}
	return most
}

// checkIll reports a node that finds another one ill than m.
func (f *flushScene) checkIll(m *machine) (isFound bool) {
	for _, judge := range f.machines {
		for _, found := range judge.up().Health.Findings() {
			if isFound = true; found.Node != m.nodeID {
				f.t.Errorf("%s finds %v, but only the disk of %v is slow", judge.name(), found, m.nodeID)
			}
		}
	}
	return isFound
}

// With everysec, only a run on several partitions causes flushes: one for each vote, and one for the effects of all
// registers, or of each log. Its entries go without one, and without a recovery.
func TestOnlyRunsOfSeveralPartitionsFlush(t *testing.T) {
	t.Run("logs", func(t *testing.T) { countFlushesOfRuns(t, 4) })
	onRegisters(t, func(t *testing.T) { countFlushesOfRuns(t, 3) })
}

func countFlushesOfRuns(t *testing.T, withEverySecond int64) {
	const runs, periodic = 20, 3
	for fsync, ofRun := range map[storage.SyncPolicy]int64{storage.SyncEverySecond: withEverySecond, storage.SyncNever: 0} {
		inFlushScene(t, fsync, func(f *flushScene) {
			for command, each := range map[string]int64{"set x 1": 0, f.inOnePartition(): 0, f.spread(): ofRun} {
				flushes := f.mostFlushes(func() {
					for range runs {
						f.client.do(command)
						f.runFor(50 * time.Millisecond)
					}
				})
				if flushes > runs*each+periodic || flushes < runs*min(each, 1) {
					t.Errorf("%v: %d times %q cause %d flushes at a node", fsync, runs, command, flushes)
				}
			}
			for range 5 {
				if flushes := f.mostFlushes(func() { f.client.do(f.spread()); f.runFor(2100 * time.Millisecond) }); flushes > ofRun+periodic {
					t.Errorf("%v: one run causes %d flushes at a node", fsync, flushes)
				}
			}
			for _, m := range f.machines {
				if disk, err := m.contents(); err != nil || disk.entries > 0 || m.up().Coordination.Metrics.JournalRecoveries.Load() > 0 {
					t.Errorf("%v: %s has entries, or has finished runs of others; %v", fsync, m.name(), err)
				}
			}
		})
	}
}

// With everysec, only the runs that share a journal with a run on several partitions wait for its flush. In a log,
// the writes behind it do too.
func TestCommandsDoNotWaitForTheFlushesOfOthers(t *testing.T) {
	onLogsAndRegisters(t, workBesideFlushes)
}

func workBesideFlushes(t *testing.T) {
	const flush = 100 * time.Millisecond
	inFlushScene(t, storage.SyncEverySecond, func(f *flushScene) {
		for _, m := range f.machines {
			slowSyncs(flush)(f.scene, m)
		}
		for i := range 8 { // they share the journal of x
			l, command := f.listen(i%len(f.machines)), fmt.Sprint("mset {", f.x, "}", i, " 1 {", f.y, "}", i, " 1")
			for at := range time.Duration(10) {
				f.loop.after(at*3*flush+time.Duration(i)*flush/4, func() { l.send(command, func(redcon.RESP) {}) })
			}
		}
		const prompt = flush / 4
		ofWrite := prompt
		if f.c.getsLogs() {
			ofWrite += 2 * flush // the one under way, and the next
		}
		if slowest := f.slowest("incr {x}n", time.Second); slowest > ofWrite {
			t.Errorf("a write takes %v", slowest)
		}
		if slowest := f.slowest("get {x}n", time.Second); slowest > prompt {
			t.Errorf("a read takes %v", slowest)
		}
		if slowest := f.slowest(f.spread(), flush); slowest < flush {
			t.Errorf("a run on two partitions takes only %v", slowest)
		}
	})
}

func TestSlowDisksDelayRunsOnlyUntilTheirLeaderIsDegraded(t *testing.T) {
	need.Long(t)
	const prompt = 50 * time.Millisecond
	for _, flush := range []time.Duration{300 * time.Millisecond, time.Hour} {
		inFlushScene(t, storage.SyncEverySecond, func(f *flushScene) {
			slowSyncs(flush)(f.scene, f.follower)
			if slowest := f.slowest(f.spread(), illFor-time.Second); slowest > prompt {
				t.Errorf("a follower's flush of %v delays a run by %v", flush, slowest)
			}
			f.checkIll(f.follower)
		})
		inFlushScene(t, storage.SyncEverySecond, func(f *flushScene) {
			slowSyncs(flush)(f.scene, f.leader)
			f.slowest(f.spread(), noticedWithin)
			if slowest := f.slowest(f.spread(), noticedWithin); slowest > prompt || !f.checkIll(f.leader) {
				t.Errorf("a leader's flush of %v still delays a run by %v", flush, slowest)
			}
		})
	}
}
