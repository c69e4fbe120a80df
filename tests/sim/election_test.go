package sim

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"kvstore/cluster/ring"
	calls "kvstore/cluster/rpc/call"

	"github.com/tidwall/redcon"

	"kvstore/tests/need"
)

// everyWay has a request for each way of the coordinator. # stands for the number of the client. Those with n# count.
var everyWay = [][]string{
	{"get a"},
	{"mget a b c"},
	{"hlen large", "hgetall large"},
	{"get expiring"},
	{"set expiring 1 px 30 nx"},
	{"incr n#"},
	{"get b", "incr n#", "incr popular"},
	{"multi", "incr n#", "get a", "exec"},
	{`eval "redis.call('incr', 'popular') return redis.call('incr', 'n#')" 0`},
	{"rpush q# 1", "blpop q# 0"},
}

// electorate is a cluster with the profile redis, and patient clients of every way.
type electorate struct {
	*scene
	terms   int // at the last call of expectElections
	ends    bool
	counts  []int
	busy    int
	longest time.Duration // of all requests
}

// inElectorates runs a scene on three and five members, beside a spare machine. It gets the leader of the key "a".
func inElectorates(t *testing.T, act func(e *electorate, leader *machine), changes ...func(*Config)) {
	for _, members := range []int{3, 5} {
		t.Run(fmt.Sprint(members, " nodes"), func(t *testing.T) {
			limitGC(t)
			c := sceneConfig(*fromSeed)
			c.Machines, c.Members, c.Timeout, c.HintBytes, c.Unrecorded = members+1, members, 0, 0, true
			c.Redis, c.StrictOnly, c.Storage.MemtableSize = true, true, 16<<20
			c.Delay = time.Hour // the default; an inquiry can tell nothing of the time before the horizon
			for _, change := range changes {
				change(&c)
			}
			inBubble(t, c, func(t *testing.T, c Config) {
				e := &electorate{scene: &scene{newWorld(c), t}}
				defer e.close()
				if !e.awaitFormed() {
					t.Fatal("no cluster has formed")
				}
				e.prepare()
				act(e, e.machines[e.preferenceList("a")[0]])
				e.checkCounts()
			})
		})
	}
}

func (e *electorate) prepare() {
	e.awaitSettled()
	e.runFor(6 * time.Second)
	l := e.listen(0)
	for i := range 64 {
		l.do(fmt.Sprint("mset a 1 b 2 c 3 key", i, " 4"))
		l.do(fmt.Sprint("hset large field", i, " ", strings.Repeat("v", 20)))
	}
	e.runFor(3 * time.Second)
	e.terms = e.sumOfTerms()
}

// serveBut begins the clients of all members but one, which may be nil.
func (e *electorate) serveBut(spared *machine) {
	for _, m := range e.machines[:e.c.Members] {
		for i := 0; m != spared && i < len(everyWay); i++ {
			e.counts, e.busy = append(e.counts, 0), e.busy+1
			e.request(e.listen(m.index), everyWay[i], len(e.counts)-1)
		}
	}
	e.runFor(time.Second)
}

func (e *electorate) request(l *listener, way []string, client int) {
	if e.ends || e.t.Failed() {
		e.busy--
		return
	}
	commands, began := fillIn(way, client), time.Now()
	for i, command := range commands {
		e.counts[client] += strings.Count(way[i], "n#")
		l.waiting = append(l.waiting, func(r redcon.RESP) {
			if r.Type == redcon.Error {
				e.t.Errorf("%s, after %v: %.60q", command, time.Since(began), r.Raw)
			}
			if e.longest = max(e.longest, time.Since(began)); i == len(commands)-1 {
				e.loop.after(time.Duration(150+3*client)*time.Millisecond, func() { e.request(l, way, client) })
			}
		})
	}
	l.later(func() { l.socket.receive([]byte(strings.Join(commands, "\r\n") + "\r\n")) })
}

func (e *electorate) checkCounts() {
	e.ends = true
	e.await(time.Minute, "the last replies", func() bool { return e.busy == 0 })
	for client, want := range e.counts {
		if got := e.listen(e.preferenceList("a")[2]).do(fmt.Sprint("incrby n", client, " 0")).Int(); int(got) != want && !e.t.Failed() {
			e.t.Errorf("client %d has counted to %d, want %d", client, got, want)
		}
	}
	if e.failed() {
		e.t.Error(e.failures)
	}
}

// sumOfTerms grows by one with each election of any partition.
func (e *electorate) sumOfTerms() (sum int) {
	for p := range ring.Partition(e.newest.Q) {
		sum += e.termOf(p)
	}
	return sum
}

func (e *electorate) termOf(p ring.Partition) (highest int) {
	for _, m := range e.machines {
		if node := m.up(); node != nil && e.newest.Holds(p, m.nodeID) {
			highest = max(highest, int(node.Terms().At(p).Promised()))
		}
	}
	return highest
}

// expectElections checks that there were so many since its last call, for each partition whose first replica is m.
func (e *electorate) expectElections(each int, m *machine) {
	e.t.Helper()
	before, want := e.terms, 0
	for p := range ring.Partition(e.newest.Q) {
		if e.newest.Replicas(p)[0] == m.nodeID {
			want += each
		}
	}
	if e.terms = e.sumOfTerms(); e.terms-before != want {
		e.t.Errorf("%d elections, want %d", e.terms-before, want)
	}
}

func (e *electorate) expectGap(most time.Duration) {
	e.t.Helper()
	if e.t.Logf("the longest request has taken %v", e.longest); e.longest > most {
		e.t.Errorf("want at most %v", most)
	}
}

func (e *electorate) stall(m int, length time.Duration) {
	e.net.Pause(m)
	e.loop.after(length, func() { e.net.Resume(m) })
}

func TestShortStallsCostNoElectionAndNoError(t *testing.T) {
	need.Long(t)
	inElectorates(t, func(e *electorate, leader *machine) {
		e.serveBut(nil)
		random := rand.New(rand.NewPCG(*fromSeed, 1))
		for m := range e.c.Members {
			for at := time.Duration(0); at < 12*time.Second; {
				at += time.Duration(1750+random.IntN(2500)) * time.Millisecond
				e.loop.after(at, func() { e.stall(m, 500*time.Millisecond) })
			}
		}
		e.runFor(17 * time.Second)
		e.expectElections(0, leader)
	})
}

func TestStallOfAMajorityCostsNoError(t *testing.T) {
	need.Long(t)
	inElectorates(t, func(e *electorate, leader *machine) {
		leader.up().Coordination.SetTimeouts(600*time.Millisecond, time.Second) // a longer timeout must not end reads sooner
		e.serveBut(nil)
		for _, pair := range [][]int{e.preferenceList("a")[1:3], e.preferenceList("a")[:2]} {
			e.stall(pair[0], 1200*time.Millisecond)
			e.stall(pair[1], 1200*time.Millisecond)
			e.runFor(3 * time.Second)
		}
	})
}

func TestShortWriteTimeoutEndsAWriteSoon(t *testing.T) {
	inElectorates(t, func(e *electorate, leader *machine) {
		leader.up().Coordination.SetTimeouts(200*time.Millisecond, 200*time.Millisecond)
		for _, follower := range e.preferenceList("a")[1:] {
			e.stall(follower, 2*time.Second)
		}
		for range 3 {
			began := time.Now()
			if reply := e.listen(leader.index).do("set a 2"); reply.Type != redcon.Error {
				e.t.Errorf("%q without a majority", reply.Raw)
			}
			e.longest = max(e.longest, time.Since(began))
		}
		e.expectGap(250 * time.Millisecond)
		e.runFor(2 * time.Second)
	})
}

func TestRestartCostsTwoElections(t *testing.T) {
	need.Long(t)
	for name, end := range map[string]func(*machine){"stop": func(m *machine) { m.stop(func() {}) }, "kill": (*machine).kill} {
		t.Run(name, func(t *testing.T) {
			inElectorates(t, func(e *electorate, leader *machine) {
				e.serveBut(leader)
				end(leader)
				e.runFor(4 * time.Second)
				leader.start()
				e.runFor(8 * time.Second)
				e.expectElections(1, leader)
				if names := e.listen(leader.index).do("quorum key a").Raw; bytes.Index(names, []byte("\nprimary\r")) < bytes.Index(names, []byte("\nreplica\r")) {
					e.t.Errorf("QUORUM KEY does not name the stand-in: %q", names)
				}
				e.runFor(28 * time.Second)
				e.expectElections(1, leader)
				e.expectGap(150 * time.Millisecond)
			})
		})
	}
}

// A rolling restart waits for this after each node.
func TestNewLeaderSettlesWhileClientsWrite(t *testing.T) {
	need.Long(t)
	inElectorates(t, func(e *electorate, leader *machine) {
		e.serveBut(leader)
		sloppy := e.listen(e.preferenceList("a")[1])
		sloppy.do("select 252")
		leader.kill()
		e.runFor(2 * time.Second)
		leader.start()
		for range 100 {
			sloppy.do("multi")
			sloppy.do("incr a")
			sloppy.do("exec")
			e.runFor(100 * time.Millisecond)
		}
		e.expectElections(1, leader)
		if n := e.unsettled(); n > 0 {
			e.t.Errorf("%d copies are unsettled 10 s after the restart", n)
		}
	})
}

func TestHungLeaderCostsOneElection(t *testing.T) {
	need.Long(t)
	inElectorates(t, func(e *electorate, leader *machine) {
		e.serveBut(leader)
		e.stall(leader.index, 3*time.Second)
		e.runFor(6 * time.Second)
		e.expectElections(1, leader)
		e.expectGap(1200 * time.Millisecond)
	})
}

func TestSweptTermReadsInheritedKeysAsTheyAre(t *testing.T) {
	inElectorates(t, func(e *electorate, leader *machine) {
		l := e.listen(e.preferenceList("a")[1])
		l.do(`eval "for i = 1, 20 do redis.call('set', '{a}s' .. i, i) redis.call('hset', '{a}h' .. i, 'f', i) end" 1 a`)
		e.runFor(time.Second)
		leader.kill()
		l.do("mset a 1 {a}b 2")
		e.runFor(2 * time.Second)
		before := e.collectsAndCarries()
		sum := l.do(`eval "for i = 1, 20 do redis.call('incrby', 'a', redis.call('get', '{a}s' .. i) + redis.call('hincrby', '{a}h' .. i, 'f', 1)) end return redis.call('decr', 'a')" 1 a`)
		if cost := e.collectsAndCarries() - before; sum.Int() != 440 || cost != 0 {
			e.t.Errorf("the sum is %q after %d collects and carries, want 440 after none", sum.Raw, cost)
		}
	})
}

func (e *electorate) collectsAndCarries() (sum uint64) {
	for _, m := range e.machines {
		if node := m.up(); node != nil {
			sum += node.Coordination.Metrics.StrictCollects.Load() + node.Coordination.Metrics.StrictCarries.Load()
		}
	}
	return sum
}

func TestLeaderMovesAroundACutLink(t *testing.T) {
	need.Long(t)
	inElectorates(t, func(e *electorate, leader *machine) {
		e.serveBut(nil)
		before := make([]int, e.newest.Q)
		for p := range before {
			before[p] = e.termOf(ring.Partition(p))
		}
		e.net.Block(leader.index, e.preferenceList("a")[1])
		e.runFor(6 * time.Second)
		e.longest = 0
		e.runFor(4 * time.Second)
		for p, term := range before { // a leader moves only when a request needs it, which may be late
			if elections := e.termOf(ring.Partition(p)) - term; elections > 1 {
				e.t.Errorf("partition %d had %d elections, want at most one", p, elections)
			}
		}
		e.expectGap(150 * time.Millisecond)
	})
}

func TestLeadersFollowANewRing(t *testing.T) {
	need.Long(t)
	inElectorates(t, func(e *electorate, _ *machine) {
		e.serveBut(nil)
		e.machines[e.c.Members].join()
		e.runFor(15 * time.Second)
		firsts := map[ring.NodeID]int{}
		for p := range ring.Partition(e.newest.Q) {
			firsts[e.newest.Replicas(p)[0]]++
		}
		if leaders := e.machines[0].up().Leaders(); len(e.newest.Members) == e.c.Members || !maps.Equal(leaders, firsts) {
			e.t.Errorf("%d members have the leaders %v, and the first replicas %v", len(e.newest.Members), leaders, firsts)
		}
	})
}

// A write of the first replica, or of a node that is no replica, is on its way to the stand-in when that hands back.
func TestWriteCrossesATransfer(t *testing.T) {
	need.Long(t)
	inElectorates(t, func(e *electorate, leader *machine) {
		replicas, asked := e.preferenceList("a"), leader.index
		for m := range e.c.Members {
			if !slices.Contains(replicas, m) {
				asked = m
			}
		}
		leader.kill()
		e.listen(replicas[1]).do("set a 1")
		leader.start()
		e.runFor(25 * time.Second)
		e.net.SlowLink(leader.index, replicas[1], 40*time.Millisecond)
		e.net.SlowLink(asked, replicas[1], 40*time.Millisecond)
		e.sent()
		claim, before := fmt.Sprintf("call %d.0", calls.Election), e.sumOfTerms()
		for end := time.Now().Add(10 * time.Second); e.sent().byClass[claim] == 0 && time.Now().Before(end); {
			e.runFor(10 * time.Millisecond)
		}
		began := time.Now()
		if reply := e.listen(asked).do("incr a"); reply.Int() != 2 || e.sumOfTerms() == before {
			e.t.Errorf("%q after %d elections, want 2 after a transfer", reply.Raw, e.sumOfTerms()-before)
		}
		e.longest = time.Since(began)
		e.expectGap(300 * time.Millisecond)
	}, func(c *Config) { c.Period = time.Hour }) // a comparison of logs asks for their leaders too
}
