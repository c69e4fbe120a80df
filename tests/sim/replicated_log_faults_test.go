package sim

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage"
	"kvstore/tests/need"
)

var (
	faultyLogSeeds = flag.Int("logs", 4, "how many seeds TestLogUnderFaults runs")
	logPartitions  = flag.Int("log-partitions", 0, "the partitions of each seed of TestLogUnderFaults; 0 lets the seed choose")
	switches       = flag.Bool("switch", false, "each seed of TestLogUnderFaults begins without logs")
	wideLogs       = flag.Bool("wide", false, "each seed of TestLogUnderFaults has more replicas, or data centres")
)

// withLog gives a configuration the replicated log. In half of the seeds the tail has only a few entries, so most faults leave
// a hole. A third have damage, half have changes of the members, a quarter doublings, a quarter begin without logs, and an
// eighth have more replicas.
func withLog(c Config) Config {
	c.StrictOnly, c.Mode = true, op.Strict
	r := rand.New(rand.NewPCG(c.Seed, 50))
	c.Partitions = cmp.Or(*logPartitions, []int{1, 1, 2, 4, 8}[r.IntN(5)])
	if r.IntN(2) == 0 {
		c.LogTail = 1 + r.Int64N(1<<10)
	}
	if damage := []Fault{Rot, Rot, RotValues, BadSector, RotLog, RotManifest}; len(c.Plan.Strikes) > 0 && r.IntN(3) == 0 {
		c.Plan.add(&c, r, c.Plan.Length/time.Duration(2+r.IntN(3)), 100*time.Millisecond).Fault = damage[r.IntN(len(damage))]
		c.Plan.number()
		c.Storage.MemtableSize = 4 << 10 // so there are tables
	}
	if widens := rand.New(rand.NewPCG(c.Seed, 53)); widens.IntN(8) == 0 || *wideLogs {
		widen(&c, widens)
	} else if len(c.Plan.Strikes) > 0 && r.IntN(2) == 0 {
		addMoves(&c, r)
	}
	if c.mayDouble(*doubles); r.IntN(4) == 0 || *switches {
		c.Switch.At = max(c.drawMoment(r)-250*time.Millisecond, 1) // the first attempt comes that much later
	}
	return c
}

// widen gives each partition five or seven replicas, or replicas in two or three data centres. Faults strike all machines.
func widen(c *Config, r *rand.Rand) {
	shape := [][2]int{{0, 5}, {0, 7}, {0, 7}, {2, 2}, {2, 3}, {3, 1}, {3, 2}}[r.IntN(7)]
	if c.N = max(shape[0], 1) * shape[1]; shape[0] > 0 {
		c.Centres, c.PerCentre = shape[0], shape[1]
	}
	c.Machines, c.Members, c.MaxDown, c.Preferred = max(c.Machines, c.N), 0, c.N/2+r.IntN(2), nil
	for i := range c.Plan.Strikes {
		c.Plan.Strikes[i].Machine = c.Spared + r.IntN(c.Machines-c.Spared)
	}
}

// addMoves lets machines join and leave, and the number of replicas change. Unless a disk may lose writes, that number goes
// down to one, and the cluster may begin with a single node.
func addMoves(c *Config, r *rand.Rand) {
	keepsWrites := func(f Fault) bool {
		return slices.Contains(slices.Concat(networkFaults, processFaults), f) || f == Join
	}
	c.Members, c.MinReplicas, c.Machines = cmp.Or(c.Members, c.Machines), c.N, max(c.Machines, 4+r.IntN(4))
	moves := []Fault{Join, Join, TakeOver, Decommission, Decommission, ChangeReplication, ChangeReplication, Abort, KillDuringTransfer}
	if slices.ContainsFunc(c.Plan.Strikes, func(s Strike) bool { return !keepsWrites(s.Fault) }) {
		moves = append(moves, Remove)
	} else {
		c.Members, c.MinReplicas = 1+r.IntN(c.Members), 1
	}
	c.Plan.add(c, r, 50*time.Millisecond, 0).Fault = Join
	for range 3 + r.IntN(8) {
		c.Plan.add(c, r, time.Duration(r.Int64N(int64(c.Plan.Length))), 300*time.Millisecond).Fault = moves[r.IntN(len(moves))]
	}
	c.Plan.number()
}

// logCheckers are those of TestStrict, TestOrder, TestBank and TestBlackout. They take turns.
var logCheckers = []struct {
	name string
	run  func(t *testing.T, seed uint64) *strictRun
}{
	{"strict", func(t *testing.T, seed uint64) *strictRun {
		return simulateStrict(t, withLog(strictConfig(seed)), (*strictRun).run)
	}},
	{"order", func(t *testing.T, seed uint64) *strictRun {
		return runOrder(t, withLog(orderConfig(seed)), (*orderRun).draw).strictRun
	}},
	{"bank", func(t *testing.T, seed uint64) *strictRun { return runBank(t, withLog(bankConfig(seed))).strictRun }},
	{"blackout", func(t *testing.T, seed uint64) *strictRun {
		c := withLog(blackoutConfig(seed))
		if c.Machines = max(c.N, 3+int(seed/4%2)+min(c.Partitions-1, 2)); seed/8%2 == 0 {
			c.Storage.Fsync, c.FlushTime = storage.SyncAlways, 4*time.Millisecond<<(seed/16%3)
		}
		return playBlackout(t, c).strictRun
	}},
}

func TestLogUnderFaults(t *testing.T) {
	need.Long(t)
	need.MoreSeeds(t)
	limitGC(t)
	p := progress{began: time.Now(), seeds: *faultyLogSeeds}
	var outcomes [3]int
	for seed := *fromSeed; p.done < p.seeds; seed += *stride {
		checker := logCheckers[seed%uint64(len(logCheckers))]
		ok := t.Run(fmt.Sprint(seed, " ", checker.name), func(t *testing.T) {
			repeatWith(t, fmt.Sprint("-logs=1 -seed=", seed))
			s := checker.run(t, seed)
			s.report(t)
			for _, sent := range s.commands {
				outcomes[sent.Outcome]++
			}
		})
		if line := p.seedDone(seed, ok, time.Now()); line != "" {
			fmt.Fprintln(os.Stderr, line)
		}
	}
	fmt.Fprintf(os.Stderr, "%s; commands: %d acknowledged, %d unknown, %d refused\n", p.end(time.Now()), outcomes[Acknowledged], outcomes[Unknown], outcomes[Refused])
	if 2*outcomes[Acknowledged] < outcomes[Unknown]+outcomes[Refused] {
		t.Error("less than a third of the commands were acknowledged, so the runs prove little")
	}
}

// stored returns how many records of keys a machine has.
func (s logScene) stored(m *machine) int {
	disk, err := m.contents()
	if err != nil {
		s.t.Fatal(err)
	}
	return len(disk.objects)
}

// The follower hears no message of the log, but anti-entropy reaches it.
func TestLogKeepsRepairBehindIt(t *testing.T) {
	inLogScene(t, func(s logScene) {
		late := s.followers[0]
		s.separate(s.leader.index, late.index)
		s.expect(times(100, 0, "rpush large "+strings.Repeat("x", 50)+"# -> ")...)
		s.expect("set strict 1 -> OK", "select 252 -> OK", "quorum call - one set sloppy 1 -> OK")
		s.runFor(time.Second)
		before, ended := s.stored(late), 0
		for _, pair := range [][2]*machine{{late, s.followers[1]}, {s.followers[1], late}} {
			go func() {
				if err := pair[0].up().Repair.Compare(context.Background(), 0, pair[1].id()); err != nil {
					t.Error(err)
				}
				s.loop.after(0, func() { ended++ })
			}()
		}
		s.await(time.Minute, "the comparisons", func() bool { return ended == 2 })
		if status := late.up().Logs.Of(0).Status(); status.HasHole || before > 2 || s.stored(late) != 2 {
			t.Errorf("the follower has had %d records, and has %d with %+v; want the first and the sloppy one", before, s.stored(late), status)
		}
	})
}

// No client sends anything after the restart, so the log needs a leader only for the horizon.
func TestIdleLogCollectsItsTombstones(t *testing.T) {
	inLogScene(t, func(s logScene) {
		s.expect(times(20, 0, "set gone# 1 -> OK", "del gone# -> 1")...)
		for _, m := range s.machines {
			m.kill()
		}
		for _, m := range s.machines {
			m.start()
		}
		s.runFor(2*s.c.Period + s.c.Delay + handoffWithin)
		for _, m := range s.machines {
			if records := s.stored(m); records != 1 {
				t.Errorf("%s has %d records, want the one key", m.name(), records)
			}
		}
	})
}

// fill makes the disks of some machines full.
func (s logScene) fill(machines ...*machine) {
	for _, m := range machines {
		m.disk.SetCapacity(m.disk.Used())
	}
}

// grow writes until it is refused, or has sent 2 MB. It returns the last reply.
func (s logScene) grow() (reply string) {
	for i := 0; i < 200 && (i == 0 || reply == "OK"); i++ {
		reply = s.l.do(fmt.Sprint("set grown", i, " ", strings.Repeat("x", 10<<10))).String()
	}
	return reply
}

func TestLogTakesDeletionsOnFullDisks(t *testing.T) {
	for name, fill := range map[string]func(s logScene){
		"both followers": func(s logScene) { s.fill(s.followers...) },
		"all":            func(s logScene) { s.fill(s.machines...) },
		"one follower for long, and then the other is killed": func(s logScene) {
			s.fill(s.followers[0])
			for range 3 {
				if reply := s.grow(); reply != "OK" {
					s.t.Errorf("beside one full disk a write gets %q", reply)
				}
			}
			s.followers[1].kill()
			s.runFor(time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inLogScene(t, func(s logScene) {
				s.expect(times(50, 0, "set old# 1 -> OK")...)
				fill(s)
				if reply := s.grow(); !strings.HasPrefix(reply, "MISCONF") {
					t.Errorf("a write gets %q", reply)
				}
				for i := range 50 {
					s.expect(fmt.Sprint("del old", i, " -> 1"), "get first -> 1")
				}
				for _, m := range s.machines {
					m.clearFaults()
					m.start()
				}
				s.runFor(15 * time.Second)
				s.expect("set later 1 -> OK", "exists old0 old49 -> 0")
				s.awaitLogs()
			}, func(c *Config) { c.Storage.Reserve, c.Storage.MemtableSize = 4<<20, 256<<10 })
		})
	}
}

// rot moves the records of a machine to a table, and flips a bit there.
func (s logScene) rot(m *machine, draw uint64) {
	s.runBeside("a flush", m.up().Storage.Flush)
	if m.lostData = m.flipBit(Rot, draw<<8|1<<62); !m.lostData {
		s.t.Fatal("there is no table")
	}
}

// Both followers have acknowledged the lost values, but cannot apply them for a while. A majority of stores proves nothing.
func TestLogRepairsDamageOnlyFromACopyThatHasAppliedAsMuch(t *testing.T) {
	inLogScene(t, func(s logScene) {
		s.expect(times(300, 0, "incr n# -> 1")...)
		s.runFor(time.Second)
		var held []*replica.Group
		for _, m := range s.followers {
			held = append(held, m.up().Replica.NewGroup())
			held[len(held)-1].LockLong(1, func(int) ring.Token { return tokenOf("n0") })
		}
		s.expect(times(300, 0, "incr n# -> 2")...)
		s.runFor(time.Second)
		s.rot(s.leader, 100)
		s.loop.after(500*time.Millisecond, func() {
			for _, g := range held {
				g.Unlock()
			}
		})
		var replies []*[]string
		for i := range 300 {
			replies = append(replies, s.at(s.leader).later(fmt.Sprint("incr n", i)))
		}
		s.runFor(5 * time.Second)
		for i, got := range replies {
			if !slices.Equal(*got, []string{"3"}) {
				t.Errorf("incr n%d: %q", i, *got)
			}
		}
	}, withSmallBlocks)
}

func TestLogCommitsNoTransactionWhoseFlushMeetsDamage(t *testing.T) {
	for draw := range uint64(6) {
		inLogScene(t, func(s logScene) {
			s.expect(times(300, 0, "incr n# -> 1")...)
			s.runFor(time.Second)
			s.rot(s.leader, 100+4000*draw)
			replies := s.later("multi", "flushdb", "set fresh 1", "exec")
			s.runFor(10 * time.Second)
			left := s.at(s.followers[0]).later("dbsize")
			if s.runFor(time.Second); !slices.Equal(*left, []string{"1"}) && !slices.Equal(*left, []string{"301"}) {
				t.Errorf("%q keys are left after %q", *left, *replies)
			}
		}, withSmallBlocks)
	}
}

// The script has written a flushed key, and waits for another key while the purge removes the old record.
func TestLogCommitsAScriptWhoseFlushedKeyIsPurgedMeanwhile(t *testing.T) {
	inLogScene(t, func(s logScene) {
		s.expect("set key 5 -> OK")
		s.runFor(time.Second)
		for _, m := range s.machines {
			m.up().Replica.Flush(0, hlc.FromTime(time.Now().Add(-time.Second/2)))
		}
		local := s.leader.up().Replica
		held := local.NewGroup()
		held.LockLong(1, func(int) ring.Token { return tokenOf("other") })
		replies := s.later(`eval "local n = redis.call('incr', 'key') redis.call('get', 'other') return n" 0`)
		s.runFor(50 * time.Millisecond)
		s.runBeside("the purge", func() error {
			_, err := local.Purge(func() bool { return false })
			return err
		})
		held.Unlock()
		if s.runFor(time.Second); !slices.Equal(*replies, []string{"1"}) {
			t.Errorf("the script replies %q", *replies)
		}
		s.expect("get key -> 1")
	})
}

// withSmallBlocks lets a flipped bit cost a few keys, at their next read.
func withSmallBlocks(c *Config) {
	c.Storage.CacheSize, c.Storage.BlockSize, c.Storage.Compression = 1, 512, "none"
}

func TestLogHidesDamageThatOneCopyHas(t *testing.T) {
	for name, damaged := range map[string]func(s logScene) []*machine{
		"the leader": func(s logScene) []*machine { return []*machine{s.leader} },
		"a follower": func(s logScene) []*machine { return s.followers[:1] },
		"all":        func(s logScene) []*machine { return s.machines },
	} {
		for _, command := range []string{"get n# -> 1", "incr n# -> 2", `eval "return redis.call('incr', KEYS[1])" 1 n# -> 2`} {
			t.Run(name+" "+command[:4], func(t *testing.T) {
				inLogScene(t, func(s logScene) {
					s.expect(times(300, 0, "incr n# -> 1")...)
					s.runFor(time.Second)
					for i, m := range damaged(s) {
						s.rot(m, 100+3000*uint64(i))
					}
					for _, row := range times(300, 0, command) {
						s.expect(row)
					}
					for _, m := range s.machines {
						s.runBeside("a scrub", func() error { return m.up().Storage.Scrub(context.Background()) })
					}
					s.runFor(20 * time.Second)
					for _, m := range s.machines {
						if status := m.up().Logs.Of(0).Status(); status.HasHole || status.IsDamaged || s.stored(m) != 301 {
							t.Errorf("%s has %+v", m.name(), status)
						}
					}
					if !s.inspect() || !s.replicasEqual() {
						t.Error(s.difference)
					}
				}, withSmallBlocks)
			})
		}
	}
}

// Each machine is alone, so the log has no leader. Sloppy keys need none.
func TestLogLeavesDynamoItsDatabase(t *testing.T) {
	inLogScene(t, func(s logScene) {
		s.separate(0, 1, 2)
		s.separate(1, 2)
		s.runFor(10 * time.Second)
		for n, m := range s.machines {
			s.at(m).expect("set strict 1 -> NOQUORUM", "select 252 -> OK",
				fmt.Sprint("quorum call one one set colour ", n, " -> OK"), fmt.Sprint("quorum call one - get colour -> ", n),
				fmt.Sprint("quorum call one one sadd colours ", n, " -> 1"), "quorum call one one incr visits -> 1")
		}
		s.heal()
		s.runFor(time.Minute)
		for _, m := range s.machines {
			c := s.at(m)
			c.expect("exists strict -> 0", "select 252 -> OK", "quorum call one - scard colours -> 3", "quorum call one - get visits -> 3")
			replies, _ := c.together("quorum call one - vclock get colour")
			if siblings := strings.Fields(replies[0])[1:]; !slices.Equal(slices.Sorted(slices.Values(siblings)), []string{"0", "1", "2"}) {
				t.Errorf("%s has the siblings %q, want one of each machine", m.name(), siblings)
			}
		}
	})
}
