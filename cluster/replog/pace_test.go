package replog_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/replog"
)

// keepWriting makes one write after another for a time. It returns their number, and the longest time of one.
func (p *process) keepWriting(length time.Duration) (writes int64, longest time.Duration) {
	for end := time.Now().Add(length); time.Now().Before(end); writes++ {
		began := time.Now()
		p.set(fmt.Sprint("key", writes%10), "value")
		longest = max(longest, time.Since(began))
	}
	return writes, longest
}

// becomeBusy gives all flushes a time, and writes until the leader has noticed.
func (c *cluster) becomeBusy(flush time.Duration) (leader *process) {
	for _, m := range c.machines {
		m.flushTakes.Store(int64(flush))
	}
	c.at(0).keepWriting(250 * time.Millisecond)
	for _, m := range c.machines {
		m.flushes.Store(0)
	}
	return c.at(0)
}

func TestBusyLeaderSparesAFollowerOnlyIfTripsAreShort(t *testing.T) {
	const ms = time.Millisecond
	for _, tc := range []struct {
		flush, distance time.Duration
		spares          bool
	}{{ms, ms, true}, {10 * ms, 0, false}, {ms, 10 * ms, false}} {
		runCluster(t, settings{distance: tc.distance}, func(c *cluster) {
			flush, spares := tc.flush, tc.spares
			writes, longest := c.becomeBusy(flush).keepWriting(300 * time.Millisecond)
			fewest := min(c.machines[1].flushes.Load(), c.machines[2].flushes.Load())
			if fewest < writes/4 != spares || longest > flush {
				c.Errorf("%+v: a follower makes %d flushes for %d writes, which take up to %v", tc, fewest, writes, longest)
			}
			settle()
			c.expectEqual(10)
		})
	}
}

func TestOneBriskFollowerOfFourHoldsNoEntries(t *testing.T) {
	runCluster(t, settings{size: 5}, func(c *cluster) {
		for _, m := range c.machines[2:] {
			m.flushTakes.Store(int64(10 * time.Millisecond))
		}
		leader := c.at(0)
		time.Sleep(11 * time.Second) // the brisk flushes of the election count no longer
		leader.keepWriting(250 * time.Millisecond)
		synctest.Wait() // or another goroutine may be ending the turn
		leader.propose("first", "value")
		leader.endTurn()
		before := leader.messages.Load()
		leader.propose("second", "value")
		if leader.endTurn(); leader.messages.Load() == before {
			c.Error("an entry waits for the trip of slow disks")
		}
	})
}

func TestSparedFollowerStandsInForADiskThatHangs(t *testing.T) {
	for hung := range 3 {
		runCluster(t, settings{}, func(c *cluster) {
			leader := c.becomeBusy(time.Millisecond)
			c.machines[hung].flushTakes.Store(int64(time.Second))
			if _, longest := leader.keepWriting(300 * time.Millisecond); longest > 28*time.Millisecond {
				c.Errorf("a write takes %v while the disk of machine %d hangs", longest, hung)
			}
			c.machines[hung].flushTakes.Store(0)
		})
	}
}

func TestBusyLeaderHoldsEntriesButNoReads(t *testing.T) {
	runCluster(t, settings{}, func(c *cluster) {
		leader := c.becomeBusy(time.Millisecond)
		var last replog.Mark
		before := leader.messages.Load()
		for i := range 20 {
			last = leader.propose(fmt.Sprint("key", i), "value")
			leader.endTurn()
		}
		if sent := leader.messages.Load() - before; sent != 2 {
			c.Errorf("the leader sends %d messages while its first trip is under way", sent)
		}
		began := time.Now()
		read, err := leader.BeginRead(partitions)
		c.must(err)
		if leader.expect(read, replog.Done); time.Since(began) > 0 {
			c.Errorf("a read waits for %v", time.Since(began))
		}
		leader.expect(last, replog.Done)
	})
}

func TestBusyLeaderGathersWhileItsLoopHasInput(t *testing.T) {
	const flush = time.Millisecond
	for name, end := range map[string]func(*process){
		"the input ends": func(p *process) { p.endTurn() },
		"the time is up": func(p *process) { time.Sleep(3 * time.Millisecond); synctest.Wait(); p.EndTurn(true) },
		"a read arrives": func(p *process) { _, _ = p.BeginRead(partitions); p.EndTurn(true) },
	} {
		runCluster(t, settings{}, func(c *cluster) {
			leader := c.becomeBusy(flush)
			synctest.Wait()
			before := leader.messages.Load()
			var last replog.Mark
			for i := range 20 {
				if last = leader.propose(fmt.Sprint("key", i), "value"); !leader.EndTurn(true).IsGathering || leader.messages.Load() != before {
					c.Fatalf("%s: entry %d leaves by itself", name, i)
				}
			}
			if end(leader); leader.messages.Load() < before+2 {
				c.Errorf("%s: the leader sends %d messages", name, leader.messages.Load()-before)
			}
			leader.expect(last, replog.Done)
		})
	}
}

func TestSyncEndsTheRestOfTheApplier(t *testing.T) {
	runCluster(t, settings{}, func(c *cluster) {
		leader := c.becomeBusy(time.Millisecond)
		// The first rest has begun at a tick, before or after the commit of that instant. So the present one may be about to end.
		for before := leader.Progress().Applied; leader.Progress().Applied == before; {
			leader.setMany("next", 1, 1)
		}
		leader.setMany("more", 3, 1)
		if at := leader.Progress(); at.Applied+1 >= at.Commit {
			c.Errorf("the applier of a busy log does not rest: %+v", at)
		}
		began := time.Now()
		m, err := leader.Sync()
		c.must(err)
		if leader.expect(m, replog.Done); time.Since(began) > 0 {
			c.Errorf("a sync waits for %v", time.Since(began))
		}
	})
}

func TestTailKeepsOnlyWhatAReplicaOrARetryMayNeed(t *testing.T) {
	const writes, size = 20, 1000
	for name, tc := range map[string]struct {
		isLazy, keeps bool
		before        func(c *cluster)
	}{
		"all have flushed":   {before: func(*cluster) {}},
		"flushes are lazy":   {isLazy: true, keeps: true, before: func(*cluster) {}},
		"a follower is down": {keeps: true, before: func(c *cluster) { c.machines[2].kill() }},
		"an entry is signed": {keeps: true, before: func(c *cluster) {
			_, _, err := c.at(0).run("signed", "value", replog.Signature{Name: c.at(2).newName()})
			c.must(err)
		}},
	} {
		runCluster(t, settings{isLazy: tc.isLazy}, func(c *cluster) {
			tc.before(c)
			c.at(0).setMany("key", writes, size)
			settle()
			c.at(0).set("last", "value")
			settle()
			for i := range 2 {
				if tail := c.at(i).Progress().TailBytes; tail > writes*size != tc.keeps || !tc.keeps && tail > size {
					c.Errorf("%s: the tail of machine %d has %d bytes", name, i, tail)
				}
			}
		})
	}
}
