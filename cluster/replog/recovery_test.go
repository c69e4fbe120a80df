package replog_test

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kvstore/cluster/raft"
	"kvstore/cluster/replica"
	"kvstore/cluster/replog"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/storage/vfs"
)

func TestRestartedFollowerGetsTheTail(t *testing.T) {
	eachPolicy(t, settings{}, func(c *cluster) {
		c.at(0).setMany("before", 5, 1)
		c.machines[1].kill()
		c.at(0).setMany("meanwhile", 5, 1)
		c.machines[1].start()
		c.expectEqual(10)
	})
}

func TestFollowerThatMissedAnElectionPromisesItsTerm(t *testing.T) {
	runCluster(t, settings{}, func(c *cluster) {
		c.machines[2].kill()
		c.elect(1).set("key", "value")
		c.machines[2].start()
		if c.expectEqual(1); c.at(2).promised.Load() != uint32(c.term) {
			c.Errorf("the follower has a record of term %d, and has promised %d", c.term, c.at(2).promised.Load())
		}
	})
}

func TestAcknowledgedEntriesOutlastAPowerFailure(t *testing.T) {
	for next := range 3 {
		runCluster(t, settings{}, func(c *cluster) {
			c.at(0).propose("key0", "value")
			var holds []func()
			for i := range c.machines {
				holds = append(holds, c.at(i).holdKey("key0"))
			}
			c.at(0).setMany("other", 4, 1)
			for i, m := range c.machines {
				m.disk.Crash(rand.New(rand.NewPCG(uint64(next), uint64(i))))
				holds[i]()
				m.kill()
				m.incarnation++
			}
			for _, m := range c.machines {
				m.start()
			}
			if c.at(next).stored("key0") != "" {
				c.Fatal("the entries were applied before the failure")
			}
			c.elect(next)
			c.expectEqual(5)
		})
	}
}

func TestReplicaThatMissedOnlyElectionsNeedsNoJump(t *testing.T) {
	runCluster(t, settings{}, func(c *cluster) {
		c.at(0).set("key", "value")
		settle()
		c.machines[0].kill()
		c.elect(1)
		c.elect(2)
		for _, m := range c.machines {
			m.kill()
			m.start()
		}
		c.elect(0)
		c.expectEqual(1)
	})
}

func TestNewLeaderCutsTheSuffixOfTheOldOne(t *testing.T) {
	eachPolicy(t, settings{}, func(c *cluster) {
		old := c.at(0)
		old.set("key", "first")
		old.isCutOff.Store(true)
		write, other := old.propose("key", "lost"), old.propose("other", "lost")
		_, read, err := old.run("key", "")
		c.must(err)
		old.expect(write, replog.Pending)

		c.elect(1).set("key", "second")
		old.isCutOff.Store(false)
		for _, m := range []replog.Mark{write, other, read} {
			old.expect(m, replog.Void)
		}
		c.expectEqual(1)
		if s := old.Status(); s.IsServing || s.Leader != 2 || old.tenure.Load() != 0 {
			c.Errorf("the old leader has %+v, and the tenure %d", s, old.tenure.Load())
		}

		c.machines[0].kill() // the cut is on its disk too
		c.machines[0].start()
		if saw, _, err := c.elect(0).run("key", ""); saw != "second" || err != nil {
			c.Errorf("the old leader reads %q, with %v", saw, err)
		}
		c.expectEqual(1)
	})
}

func TestEntryOfAResignedLeaderMayStillCommit(t *testing.T) {
	runCluster(t, settings{}, func(c *cluster) {
		old := c.at(0)
		old.isCutOff.Store(true)
		write := old.propose("key", "value")
		read, _ := old.BeginRead(partitions)
		old.tenure.Store(0)
		old.expect(read, replog.Void)
		old.expect(write, replog.Pending)
		if _, _, err := old.run("key", "later"); err != raft.ErrNotLeader {
			c.Errorf("a write gets %v", err)
		}
		old.isCutOff.Store(false)
		c.machines[2].kill()
		c.elect(1)
		old.expect(write, replog.Done)
		c.expectEqual(1)
	})
}

func TestRunWithoutAnEffectIsVoidInALaterTerm(t *testing.T) {
	runCluster(t, settings{}, func(c *cluster) {
		old := c.at(0)
		run, err := old.Admit(c.term, partitions)
		c.must(err)
		c.elect(1).set("key", "which the run has not seen")
		c.elect(0)
		old.expect(run.Mark(0), replog.Void)
	})
}

// A later write needs no flush of its own, but must not end the wait of the term's first entry.
func TestLazyReplicaFlushesTheBeginningOfATerm(t *testing.T) {
	runCluster(t, settings{isLazy: true}, func(c *cluster) {
		c.machines[2].isCutOff.Store(true)
		leader := c.elect(0)
		c.machines[1].kill()
		c.machines[2].flushTakes.Store(int64(2 * time.Minute))
		c.machines[2].isCutOff.Store(false)
		settle()
		leader.expect(leader.propose("key", "value"), replog.Pending)
		c.machines[2].flushTakes.Store(0)
	})
}

// unreported is a replica.Observer. It counts the writes that their leader may not have reported.
type unreported struct{ atomic.Int64 }

func (u *unreported) Expired(replica.Key, bool) {}

func (u *unreported) Stored(_ replica.Key, isReported bool) {
	if !isReported {
		u.Add(1)
	}
}

func TestNewLeaderReportsTheEntriesThatItInherits(t *testing.T) {
	runCluster(t, settings{}, func(c *cluster) {
		old, next, inherited := c.at(0), c.at(1), new(unreported)
		next.replica.SetObserver(inherited)
		next.replica.ObserveStores(true)
		old.set("reported", "value")
		settle()
		old.flushTakes.Store(int64(time.Second))
		old.propose("inherited", "value")
		old.endTurn()
		old.isCutOff.Store(true)
		if c.elect(1); inherited.Load() != 1 {
			c.Errorf("the new leader reports %d writes", inherited.Load())
		}
	})
}

func TestTenureThatReturnsIsEnded(t *testing.T) {
	runCluster(t, settings{}, func(c *cluster) {
		leader := c.at(0)
		term := leader.tenure.Swap(0)
		settle()
		leader.tenure.Store(term)
		if settle(); leader.Status().IsServing || leader.tenure.Load() != 0 {
			c.Errorf("the leader has %+v, and the tenure %d", leader.Status(), leader.tenure.Load())
		}
	})
}

func TestCandidateThatLosesAVoterEndsItsTenure(t *testing.T) {
	runCluster(t, settings{}, func(c *cluster) {
		candidate := c.at(1)
		candidate.isCutOff.Store(true)
		c.appoint(1)
		c.machines[0].kill()
		if settle(); candidate.tenure.Load() != 0 {
			c.Error("the candidate keeps a term in which it might wait for ever")
		}
	})
}

// After a power failure the election needs all replicas. One of them recalls the candidate's term instead of voting in it.
func TestRefusedCandidateEndsItsTenure(t *testing.T) {
	runCluster(t, settings{isLazy: true}, func(c *cluster) {
		isLost := func(ring.NodeID, *wire.Message) bool { return true }
		for _, m := range c.machines {
			m.cutPower(rand.New(rand.NewPCG(1, 1)))
		}
		for _, m := range c.machines {
			m.start()
		}
		settle()
		c.machines[1].kill()
		c.machines[1].incarnation++
		c.machines[1].loses.Store(&isLost)
		c.machines[1].start()
		candidate := c.appoint(0)
		settle()
		c.machines[1].loses.Store(nil)
		if settle(); candidate.tenure.Load() != 0 {
			c.Errorf("the candidate keeps its term, with %+v", candidate.Status())
		}
		c.elect(0)
	})
}

func TestReplicaThatMayHaveLostWritesDecidesNoElection(t *testing.T) {
	for name, lose := range map[string]func(m *machine){
		"power": func(m *machine) { m.cutPower(rand.New(rand.NewPCG(1, 1))) },
		"disk":  func(m *machine) { m.kill(); m.disk, m.isEmptied = vfs.NewMem(), true },
	} {
		t.Run(name, func(t *testing.T) {
			runCluster(t, settings{isLazy: name == "power"}, func(c *cluster) {
				c.machines[2].isCutOff.Store(true)
				c.at(0).set("key", "value")
				c.machines[0].isCutOff.Store(true)
				lose(c.machines[1])
				for range 2 { // the next process knows of the loss too
					c.machines[1].kill()
					c.machines[1].start()
				}
				c.machines[2].isCutOff.Store(false)
				c.appoint(2)
				if settle(); c.at(2).Status().IsServing {
					c.Fatal("a replica without an acknowledged write serves")
				}
				c.machines[0].isCutOff.Store(false)
				settle()
				c.elect(2)
				c.expectEqual(1)
			})
		})
	}
}

func TestMessageForAnEarlierProcessIsDropped(t *testing.T) {
	runCluster(t, settings{size: 2}, func(c *cluster) {
		var last wire.Message
		c.at(0).loses.Store(new(func(_ ring.NodeID, m *wire.Message) bool {
			if len(m.Body) > len(last.Body) {
				last = wire.Message{Method: m.Method, Body: append([]byte(nil), m.Body...)}
			}
			return true
		}))
		c.at(0).expect(c.at(0).propose("key", "value"), replog.Pending)
		c.machines[1].kill()
		c.machines[1].start()
		c.must(c.at(1).Receive(1, &last))
		if settle(); c.at(1).Status().Leader != 0 {
			c.Error("the new process has taken the message")
		}
	})
}

func TestLeaderWhoseDiskRefusesResignsAndReturns(t *testing.T) {
	eachPolicy(t, settings{}, func(c *cluster) {
		old := c.at(0)
		old.isFull.Store(true)
		write := old.propose("key", "in doubt")
		old.endTurn()
		if settle(); old.Status().IsServing {
			c.Fatal("the leader goes on without a disk")
		}
		c.elect(1).setMany("later", 3, 1)
		old.isFull.Store(false)
		time.Sleep(time.Minute)
		old.expect(write, replog.Void) // no message has left before the log had the entry
		c.expectEqual(3)
	})
}

func TestFollowerWhoseDiskRefusesAcknowledgesNothing(t *testing.T) {
	eachPolicy(t, settings{size: 2}, func(c *cluster) {
		leader := c.at(0)
		c.machines[1].isFull.Store(true)
		var last replog.Mark
		for i := range 3 {
			last = leader.propose(fmt.Sprint("key", i), "value")
			leader.expect(last, replog.Pending)
		}
		c.machines[1].isFull.Store(false)
		leader.expect(last, replog.Done)
		c.expectEqual(3)
	})
}

// A backup has no entries, so the copy that is late may be the only one with the last of them.
func TestRestoredClusterWaitsForAllCopies(t *testing.T) {
	runCluster(t, settings{}, func(c *cluster) {
		for _, m := range c.machines {
			m.kill()
		}
		c.id++
		c.machines[0].start()
		c.machines[1].start()
		c.appoint(0)
		if settle(); c.at(0).Status().IsServing {
			c.Error("two restored copies have decided")
		}
		c.machines[2].start()
		settle()
		c.elect(0)
	})
}

func TestDirectoryThatLacksRecordsHasAHole(t *testing.T) {
	runCluster(t, settings{}, func(c *cluster) {
		c.at(0).setMany("key", 3, 1)
		m := c.machines[1]
		m.kill()
		m.isEmptied = true
		c.comparesNot.Store(true)
		if m.start(); !c.at(1).Status().HasHole {
			c.Error("the store counts as whole")
		}
	})
}

func TestDamagedReplicaStopsServing(t *testing.T) {
	runCluster(t, settings{}, func(c *cluster) {
		c.at(0).set("key", "value")
		c.comparesNot.Store(true)
		c.at(0).OpenHole()
		if _, _, err := c.at(0).run("key", ""); err != raft.ErrNotLeader {
			c.Errorf("a read gets %v", err)
		}
		settle()
		c.machines[0].kill()
		if c.machines[0].start(); !c.at(0).Status().HasHole {
			c.Error("a restart has closed the hole")
		}
	})
}

// Clients write rising numbers to their own keys, while leaders change, machines restart and messages get lost. Each write
// that is done must have seen the last one that was done, so neither is a number lost, nor does a void one stand.
func TestRandomFaults(t *testing.T) {
	for seed := range uint64(6) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			runCluster(t, settings{isLazy: seed%2 == 1, limits: replog.Limits{Window: 1 << 10, Backlog: 1 << 10, Tail: int64(seed / 2 % 2)}}, func(c *cluster) {
				r := rand.New(rand.NewPCG(seed, 0))
				clients := []*client{{name: "a"}, {name: "b"}, {name: "c"}}
				for range 30 {
					var running sync.WaitGroup
					for _, cl := range clients {
						running.Go(func() { cl.work(c) })
					}
					time.Sleep(time.Duration(r.IntN(20)) * time.Millisecond)
					for _, m := range c.machines {
						m.isCutOff.Store(r.IntN(6) == 0)
						m.flushTakes.Store(r.Int64N(int64(3 * time.Millisecond)))
					}
					if r.IntN(2) == 0 {
						c.appoint(r.IntN(3))
					}
					time.Sleep(time.Duration(r.IntN(300)) * time.Millisecond)
					for _, m := range c.machines {
						m.isCutOff.Store(false)
					}
					c.elect(r.IntN(3))
					running.Wait()
					if settle(); r.IntN(3) == 0 {
						m := c.machines[r.IntN(3)]
						m.cutPower(r)
						m.start()
						settle()
						c.elect(r.IntN(3))
					}
				}
				c.expectEqual(len(clients))
			})
		})
	}
}

type client struct {
	name               string
	last, acknowledged int
}

func (cl *client) work(c *cluster) {
	for i := range 30 {
		time.Sleep(time.Millisecond)
		p := c.at(i % 3)
		cl.last++
		saw, m, err := p.run(cl.name, strconv.Itoa(cl.last))
		if err != nil {
			continue
		}
		number, _ := strconv.Atoi(saw)
		switch outcome := p.outcome(m); {
		case outcome == replog.Pending:
			c.Errorf("write %d of %s stays in doubt", cl.last, cl.name)
		case outcome == replog.Done && number != cl.acknowledged:
			c.Errorf("write %d of %s has seen %d, and %d was acknowledged last", cl.last, cl.name, number, cl.acknowledged)
		case outcome == replog.Done:
			cl.acknowledged = cl.last
		}
	}
}
