package replog_test

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/replog"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// eachPolicy runs a test with flushes before each commit, and with lazy ones.
func eachPolicy(t *testing.T, s settings, test func(c *cluster)) {
	for _, s.isLazy = range []bool{false, true} {
		t.Run(fmt.Sprintf("size=%d,lazy=%t", s.size, s.isLazy), func(t *testing.T) { runCluster(t, s, test) })
	}
}

func TestAllReplicasApplyWhatIsCommitted(t *testing.T) {
	for size := 1; size <= 3; size++ {
		eachPolicy(t, settings{size: size}, func(c *cluster) {
			leader := c.at(0)
			for round := range 3 {
				leader.setMany("key", 20, 1+round*3000)
			}
			saw, read, err := leader.run("key0", "")
			if leader.expect(read, replog.Done); err != nil || len(saw) != 6001 {
				c.Errorf("a read sees %d bytes, with %v", len(saw), err)
			}
			c.expectEqual(20)
		})
	}
}

func TestTurnSharesFlushAndMessages(t *testing.T) {
	runCluster(t, settings{}, func(c *cluster) {
		leader := c.at(0)
		cost := func(writes int) (flushes, withEntries int64) {
			leader.loses.Store(new(func(_ ring.NodeID, m *wire.Message) bool {
				if strings.Contains(string(m.Body), "value") {
					withEntries++
				}
				return false
			}))
			var all replog.Mark
			for _, m := range c.machines {
				m.flushes.Store(0)
			}
			for i := range writes {
				all, _ = all.Join(leader.propose(fmt.Sprint("key", i), "value"))
			}
			leader.expect(all, replog.Done)
			synctest.Wait()
			for _, m := range c.machines {
				flushes += m.flushes.Load()
			}
			return flushes, withEntries
		}
		if flushes, messages := cost(100); flushes != 3 || messages != 2 {
			c.Errorf("the writes of a turn take %d flushes and %d messages with entries", flushes, messages)
		}
	})
}

func TestNewsIsUrgentOnlyForAFollowerThatWaits(t *testing.T) {
	runCluster(t, settings{}, func(c *cluster) {
		leader, follower := c.at(0), c.at(2)
		var urgent atomic.Int64
		leader.loses.Store(new(func(_ ring.NodeID, m *wire.Message) bool {
			if m.Flags&wire.Later == 0 {
				urgent.Add(1)
			}
			return false
		}))
		if leader.setMany("key", 2, 1); urgent.Load() != 4 { // more would make it busy
			c.Errorf("two writes make the leader send %d times", urgent.Load())
		}

		for _, m := range c.machines {
			m.flushTakes.Store(int64(time.Millisecond))
		}
		began := time.Now()
		_, forwarded, err := leader.run("key", "forwarded", replog.Signature{Name: follower.newName(), Request: 1})
		c.must(err)
		leader.endTurn()
		follower.expect(forwarded, replog.Done)
		leader.propose("key", "before the read")
		leader.endTurn()
		read, err := follower.Sync()
		c.must(err)
		if follower.expect(read, replog.Done); time.Since(began) != 2*time.Millisecond {
			c.Errorf("a write and a read of a follower take %v", time.Since(began))
		}
	})
}

func TestWritesOfABusyNodeShareTheirNews(t *testing.T) {
	runCluster(t, settings{}, func(c *cluster) {
		leader := c.at(0)
		leader.setMany("key", 100, 1)
		time.Sleep(101 * time.Millisecond)
		leader.messages.Store(0)
		leader.setMany("later", 3, 1)
		time.Sleep(200 * time.Millisecond)
		if sent := leader.messages.Load(); sent != 2*(3+1) {
			c.Errorf("three writes make the leader send %d messages", sent)
		}
		if _, records := c.at(2).contents(); records != 103 {
			c.Errorf("after two ticks a follower has %d records", records)
		}
	})
}

func TestLogAtRestMakesUpForLostNews(t *testing.T) {
	runCluster(t, settings{}, func(c *cluster) {
		leader := c.at(0)
		leader.set("key", "value")
		leader.loses.Store(new(func(ring.NodeID, *wire.Message) bool { return true }))
		time.Sleep(150 * time.Millisecond)
		leader.loses.Store(nil)
		time.Sleep(2 * time.Second)
		c.expectEqual(1)
	})
}

func TestIdleLogSendsNothing(t *testing.T) {
	eachPolicy(t, settings{}, func(c *cluster) {
		c.at(0).set("key", "value")
		settle()
		for _, m := range c.machines {
			m.messages.Store(0)
		}
		settle()
		for i, m := range c.machines {
			if sent := m.messages.Load(); sent != 0 {
				c.Errorf("machine %d has sent %d messages", i, sent)
			}
		}
	})
}

func TestCommitWaitsOnlyForTheTwoQuickestDisks(t *testing.T) {
	for slow := range 3 {
		runCluster(t, settings{}, func(c *cluster) {
			for _, m := range c.machines {
				m.flushTakes.Store(int64(time.Millisecond))
			}
			c.machines[slow].flushTakes.Store(int64(300 * time.Millisecond))
			if _, longest := c.at(0).keepWriting(time.Second); longest != time.Millisecond {
				c.Errorf("a write takes %v while the disk of machine %d is slow", longest, slow)
			}
			c.expectEqual(10)
		})
	}
}

func TestWaitsEndInOrderAfterAMajorityHasAnswered(t *testing.T) {
	runCluster(t, settings{}, func(c *cluster) {
		leader, waiter := c.at(0), new(recorder)
		leader.isCutOff.Store(true)
		write := leader.propose("key", "value")
		saw, readOfIt, err := leader.run("key", "")
		c.must(err)
		otherRead, err := leader.BeginRead(partitions)
		c.must(err)
		for id, m := range []replog.Mark{write, readOfIt, otherRead} {
			leader.Await(m, waiter, uint64(id))
		}
		leader.endTurn()
		if settle(); saw != "value" || leader.stored("key") != "" || waiter.take() != "" {
			c.Errorf("without a majority, a read sees %q, and the store has %q, or a wait has ended", saw, leader.stored("key"))
		}
		for _, m := range c.machines {
			m.flushTakes.Store(int64(time.Second))
		}
		leader.isCutOff.Store(false)
		if time.Sleep(500 * time.Millisecond); waiter.take() != "2 done" {
			c.Error("only the read of another key needs no flush")
		}
		if settle(); waiter.take() != "0 done, 1 done" {
			c.Error("the other waits have not ended in their order")
		}
	})
}

func TestJoinedMarkWaitsForItsLatestRead(t *testing.T) {
	runCluster(t, settings{}, func(c *cluster) {
		leader := c.at(0)
		write := leader.propose("key", "value")
		early, _ := leader.BeginRead(partitions)
		leader.expect(write, replog.Done)
		leader.expect(early, replog.Done)
		leader.isCutOff.Store(true)
		late, _ := leader.BeginRead(partitions)
		for _, pair := range [][2]replog.Mark{{write, late}, {early, late}, {late, early}, {late, write}} {
			joined, _ := pair[0].Join(pair[1])
			leader.expect(joined, replog.Pending)
		}
		leader.isCutOff.Store(false)
		if _, ok := write.Join(c.elect(0).propose("key", "later")); ok {
			c.Error("marks of two terms were joined")
		}
	})
}

func TestSyncWaitsForTheStore(t *testing.T) {
	runCluster(t, settings{}, func(c *cluster) {
		for i := range c.machines {
			c.machines[2].isCutOff.Store(true)
			value := fmt.Sprint("value", i)
			c.at(0).set("key", value)
			c.machines[2].isCutOff.Store(false)
			m, err := c.at(i).Sync()
			c.must(err)
			if c.at(i).expect(m, replog.Done); c.at(i).stored("key") != value {
				c.Errorf("the store of machine %d has %q after a sync", i, c.at(i).stored("key"))
			}
		}
	})
}

func TestSyncOfTheLeaderWaitsForItsApplier(t *testing.T) {
	runCluster(t, settings{}, func(c *cluster) {
		leader := c.at(0)
		write := leader.propose("key", "value")
		release := leader.holdKey("key")
		leader.expect(write, replog.Done)
		m, err := leader.Sync()
		c.must(err)
		if leader.expect(m, replog.Pending); leader.Progress().Waits != 0 {
			c.Error("a wait outlasts its context")
		}
		release()
		leader.expect(m, replog.Done)
	})
}

func TestFullOverlayMakesAdmissionWait(t *testing.T) {
	const limit = 64 << 10
	runCluster(t, settings{limits: replog.Limits{Overlay: limit}}, func(c *cluster) {
		leader, waiter := c.at(0), new(recorder)
		leader.isCutOff.Store(true)
		var err error
		for i := 0; err == nil && i < limit; i++ {
			_, _, err = leader.run(fmt.Sprint("key", i), "value")
		}
		if held := leader.Progress().OverlayBytes; !errors.Is(err, replog.ErrOverlayFull) || held > limit+4<<10 {
			c.Fatalf("the overlay holds %d bytes, and admission ends with %v", held, err)
		}
		leader.AwaitAdmission(waiter, 1)
		if settle(); waiter.take() != "1 void" {
			c.Error("a tick has not ended the wait")
		}
		for _, m := range c.machines {
			m.flushTakes.Store(int64(20 * time.Millisecond))
		}
		leader.isCutOff.Store(false)
		time.Sleep(110 * time.Millisecond) // a tick has sent the entries again
		leader.AwaitAdmission(waiter, 2)
		if time.Sleep(50 * time.Millisecond); waiter.take() != "2 done" {
			c.Error("the waiter has not heard of the room")
		}
		leader.set("last", "value")
	})
}

func TestStoppedFollowerHoldsNoMemory(t *testing.T) {
	runCluster(t, shortTail, func(c *cluster) {
		c.at(2).isCutOff.Store(true)
		c.at(0).setMany("key", 300, 1000)
		settle()
		if at := c.at(0).Progress(); at.TailBytes > c.limits.Tail || at.TailBytes == 0 || at.OverlayBytes != 0 {
			c.Errorf("the leader is at %+v", at)
		}
	})
}

func TestFollowerWithABacklogStopsAcknowledging(t *testing.T) {
	limits := replog.Limits{Backlog: 8 << 10, Window: 8 << 10}
	runCluster(t, settings{limits: limits}, func(c *cluster) {
		follower := c.at(2)
		resume := follower.holdKey("key0")
		c.at(0).setMany("key", 100, 1000)
		if settle(); len(follower.db.Streams()[partition].Entries) > 20 {
			c.Errorf("the follower has taken %d entries that it cannot apply", len(follower.db.Streams()[partition].Entries))
		}
		resume()
		c.expectEqual(100)
	})
}

func TestLongEntriesGetThrough(t *testing.T) {
	eachPolicy(t, settings{}, func(c *cluster) {
		leader := c.at(0)
		began := time.Now()
		for i, size := range []int{190 << 10, 200 << 10, 3 << 20} {
			leader.propose(fmt.Sprint("long", i), strings.Repeat("v", size))
			leader.propose(fmt.Sprint("short", i), "value")
		}
		if leader.set("last", "value"); time.Since(began) != 0 {
			c.Error("a message was sent twice")
		}
		c.expectEqual(7)
	})
}

func TestLongEntryOutlastsTheLossOfAnyMessage(t *testing.T) {
	for lost := range 12 {
		runCluster(t, settings{size: 2}, func(c *cluster) {
			m, count := c.machines[lost%2], 0
			m.loses.Store(new(func(ring.NodeID, *wire.Message) bool { count++; return count == 1+lost/2*2 }))
			c.at(0).set("long", strings.Repeat("v", 3<<19))
			c.expectEqual(1)
		})
	}
}
