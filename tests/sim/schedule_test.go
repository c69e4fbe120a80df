package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/keyspace"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/storage"
	"kvstore/tests/need"
)

// scene is a run with a fixed schedule instead of a drawn one.
type scene struct {
	*World
	t *testing.T
}

// runScene forms a ring, runs act on it, and checks the invariants. By default the ring has three
// machines; change may adapt the configuration.
func runScene(t *testing.T, change func(c *Config), act func(s *scene)) {
	t.Helper()
	c := FromSeed(2)
	c.Ops, c.Plan = 0, Plan{} // only the operations of the scene
	c.Keys, c.Clients, c.Skew = []KeySpec{{Name: "k", R: majority, W: majority, Check: Linear}}, 1, 0
	if change != nil {
		change(&c)
	}
	var r *Result
	inBubble(t, c, func(t *testing.T, c Config) {
		s := &scene{newWorld(c), t}
		var disks []map[string][]byte
		if s.awaitFormed() {
			act(s)
			if s.endFaults() && s.converge() && s.readAll() {
				disks = s.collectDisks()
			}
		}
		s.close()
		r = s.result(disks)
	})
	report(t, r)
}

var (
	quorums = op.Levels{R: op.Quorum, W: op.Quorum}
	ones    = op.Levels{R: op.One, W: op.One}
)

// do runs one operation at a machine and waits for its end.
func (s *scene) do(m int, levels op.Levels, command, key string) *Op {
	s.t.Helper()
	o := s.clients[0].submit(s.machines[m], command, key, levels)
	s.await(time.Minute, "an operation", func() bool { return o.Return != 0 })
	return o
}

// set writes a new value and returns it.
func (s *scene) set(m int, levels op.Levels, want Outcome) string {
	s.t.Helper()
	o := s.do(m, levels, "set", "k")
	if o.Outcome != want {
		s.t.Errorf("SET at n%d: %v, want %v", m, o, want)
	}
	return o.Value
}

// get reads the key and expects a value, or no value if want is "".
func (s *scene) get(m int, levels op.Levels, want string) {
	s.t.Helper()
	if o := s.do(m, levels, "get", "k"); o.Outcome != Acknowledged || o.Reply.Text != want {
		s.t.Errorf("GET at n%d: %v, want %q", m, o, brief(want))
	}
}

// sceneRequest is a request that is not part of the history.
type sceneRequest struct {
	s    *scene
	done bool
	req  op.Request
}

// Complete implements op.Completer.
func (a *sceneRequest) Complete(*op.Request) { a.s.loop.after(0, func() { a.done = true }) }

// request runs a command with several arguments and returns its reply.
func (s *scene) request(m int, levels op.Levels, name, key string, args ...string) redcon.RESP {
	s.t.Helper()
	return s.requestIn(0, m, levels, name, key, args...)
}

// requestIn is request in a database.
func (s *scene) requestIn(db uint8, m int, levels op.Levels, name, key string, args ...string) redcon.RESP {
	s.t.Helper()
	a := &sceneRequest{s: s}
	a.req = op.Request{Op: s.ops[name], Proto: 2, DB: db, Key: []byte(key), Levels: levels, Done: a}
	for _, arg := range args {
		a.req.Args = append(a.req.Args, []byte(arg))
	}
	node := s.machines[m].up()
	node.Requests.Submit(&a.req)
	node.Requests.EndTurn()
	s.await(time.Minute, name, func() bool { return a.done })
	if a.req.Err != nil {
		s.t.Errorf("%v at n%d: %v", args, m, a.req.Err)
	}
	_, reply := redcon.ReadNextRESP(a.req.Out)
	return reply
}

// siblings returns the context and the values of the key.
func (s *scene) siblings(m int) (context string, values []string) {
	s.t.Helper()
	parts := []redcon.RESP{}
	s.request(m, op.Levels{R: op.All}, "vclock|get", "k", "vclock", "get", "k").ForEach(func(r redcon.RESP) bool {
		parts = append(parts, r)
		return true
	})
	parts[1].ForEach(func(r redcon.RESP) bool {
		values = append(values, r.String())
		return true
	})
	return parts[0].String(), values
}

// preferenceList returns the machines in the order of the preference list of the key.
func (s *scene) preferenceList(key string) (order []int) {
	r := s.machines[0].up().Ring()
	for _, id := range r.Replicas(r.PartitionOf(ring.TokenOf(0, []byte(key)))) {
		order = append(order, slices.IndexFunc(s.machines, func(m *machine) bool { return m.id() == id }))
	}
	return order
}

// isolate isolates a machine and waits until all nodes have noticed.
func (s *scene) isolate(m int) {
	s.split(1<<uint(m), time.Hour)
	s.runFor(4 * time.Second)
}

// heal ends all network partitions and waits until the ring is whole.
func (s *scene) heal() {
	for a := range s.machines {
		for b := range s.machines {
			s.net.Unblock(a, b)
		}
	}
	s.awaitWhole("to be whole")
}

func TestPartitionedWritersMakeSiblings(t *testing.T) {
	runScene(t, func(c *Config) { c.Keys[0].Check = Kept }, func(s *scene) {
		order := s.preferenceList("k")
		s.isolate(order[0])
		one := s.set(order[0], ones, Acknowledged)
		// Nodes that cannot exchange messages are ordered by their own clocks.
		s.runFor(time.Second)
		two := s.set(order[1], ones, Acknowledged)
		s.heal()
		context, values := s.siblings(order[2])
		if slices.Sort(values); !slices.Equal(values, []string{one, two}) {
			t.Errorf("siblings %q, want %q and %q", values, brief(one), brief(two))
		}
		s.get(order[0], quorums, two) // the later one
		s.request(order[1], quorums, "vclock|set", "k", "vclock", "set", "k", context, "both")
		if _, values = s.siblings(order[0]); !slices.Equal(values, []string{"both"}) {
			t.Errorf("after a write with their context: %q", values)
		}
		// A writer that still has the old context makes a sibling again.
		s.request(order[1], quorums, "vclock|set", "k", "vclock", "set", "k", context, "late")
		if _, values = s.siblings(order[2]); len(values) != 2 {
			t.Errorf("after a write with an old context: %q", values)
		}
		s.set(order[2], quorums, Acknowledged)
		if _, values = s.siblings(order[2]); len(values) != 1 {
			t.Errorf("after a plain write: %q", values)
		}
	})
}

func TestIsolatedSoftPrimaryRefuses(t *testing.T) {
	runScene(t, nil, func(s *scene) {
		order := s.preferenceList("k")
		s.set(order[0], quorums, Acknowledged)
		s.split(1<<uint(order[0]), time.Hour)
		// It has not noticed the partition, so its write gets no acknowledgement.
		s.set(order[0], quorums, Unknown)
		s.runFor(4 * time.Second)
		// It has noticed the partition and refuses. The other replicas continue at once.
		s.set(order[0], quorums, Refused)
		if o := s.do(order[0], quorums, "get", "k"); o.Outcome != Refused {
			t.Errorf("a read without a quorum: %v", o)
		}
		latest := s.set(order[1], quorums, Acknowledged)
		s.get(order[2], quorums, latest)
		s.heal()
		s.get(order[0], quorums, latest)
	})
}

func TestStalePrimaryReturns(t *testing.T) {
	for _, c := range []struct {
		name string
		back func(s *scene, m int)
	}{
		{"after isolation", func(*scene, int) {}},
		{"after a kill", func(s *scene, m int) {
			s.machines[m].kill()
			s.machines[m].start()
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			runScene(t, nil, func(s *scene) {
				order := s.preferenceList("k")
				s.set(order[0], quorums, Acknowledged)
				s.isolate(order[0])
				s.set(order[1], quorums, Acknowledged)
				s.set(order[2], quorums, Acknowledged)
				c.back(s, order[0])
				s.heal()
				// Its own copy is two writes behind, and no other node has told it.
				latest := s.set(order[0], quorums, Acknowledged)
				for m := range s.machines {
					s.get(m, quorums, latest)
				}
				if _, values := s.siblings(order[1]); !slices.Equal(values, []string{latest}) {
					t.Errorf("siblings %q, want only %q", values, brief(latest))
				}
			})
		})
	}
}

func TestStalePrimaryContinuesCounter(t *testing.T) {
	runScene(t, func(c *Config) { c.Keys = []KeySpec{{Name: "n", R: majority, W: majority, Check: Counted}} }, func(s *scene) {
		order := s.preferenceList("n")
		incr := func(m int, want string) {
			t.Helper()
			if o := s.do(m, quorums, "incr", "n"); o.Outcome != Acknowledged || o.Reply.Text != want {
				t.Errorf("%v, want %s", o, want)
			}
		}
		incr(order[0], "1")
		s.isolate(order[0])
		incr(order[1], "2")
		incr(order[2], "3")
		s.heal()
		incr(order[0], "4")
		incr(order[1], "5")
	})
}

func TestEntryNodeDiesDuringWrite(t *testing.T) {
	for _, wait := range []time.Duration{0, 200 * time.Microsecond, 500 * time.Microsecond, time.Millisecond} {
		t.Run(wait.String(), func(t *testing.T) {
			runScene(t, nil, func(s *scene) {
				order := s.preferenceList("k")
				s.set(order[0], quorums, Acknowledged)
				o := s.clients[0].submit(s.machines[order[1]], "set", "k", quorums)
				s.runFor(wait)
				s.machines[order[1]].kill()
				s.runFor(10 * time.Millisecond)
				if o.Return == 0 {
					t.Error("the client still waits")
				}
				for range 3 {
					if o := s.do(order[2], quorums, "get", "k"); o.Outcome != Acknowledged {
						t.Errorf("a reader: %v", o)
					}
				}
				s.set(order[2], quorums, Acknowledged)
			})
		})
	}
}

func TestClockTenMinutesAhead(t *testing.T) {
	need.Long(t)
	runScene(t, nil, func(s *scene) {
		order := s.preferenceList("k")
		s.set(order[0], quorums, Acknowledged)
		ahead := order[2]
		s.machines[ahead].offset.Store(int64(10 * time.Minute))
		s.do(ahead, quorums, "set", "k")
		s.runFor(time.Second)
		for _, m := range order[:2] {
			s.set(m, quorums, Acknowledged)
			latest := s.set(m, quorums, Acknowledged)
			s.get(order[0], quorums, latest)
			s.get(order[1], quorums, latest)
		}
		if o := s.do(ahead, quorums, "set", "k"); o.Outcome == Acknowledged {
			t.Errorf("a write with a wrong clock was acknowledged: %v", o)
		}
		limit := time.Now().Add(time.Second).UnixMilli()
		for d, w := range s.dots {
			if d.Time.Millis() > limit {
				t.Errorf("the version %v of %+v is in the future", d, w)
			}
		}
		if s.machines[order[0]].up().Coordination.Metrics.ClocksAhead.Load() == 0 {
			t.Error("no node noticed the wrong clock")
		}
		s.machines[ahead].kill()
		s.machines[ahead].setClock(0)
		s.machines[ahead].start()
		s.awaitWhole("to be whole")
		s.set(ahead, quorums, Acknowledged)
	})
}

func TestSilentReplicaDoesNotDelayReads(t *testing.T) {
	runScene(t, nil, func(s *scene) {
		order := s.preferenceList("k")
		latest := s.set(order[0], quorums, Acknowledged)
		s.runFor(time.Second)
		s.split(1<<uint(order[1]), time.Hour)
		late := 0
		for range 40 {
			began := time.Now()
			s.get(order[0], quorums, latest)
			if took := time.Since(began); took > 300*time.Millisecond {
				t.Errorf("a read took %v", took)
			} else if took > 50*time.Millisecond {
				late++ // the hedge budget was used up
			}
			s.runFor(20 * time.Millisecond)
		}
		if late > 3 {
			t.Errorf("%d reads of 40 were late: the replica is not suspected", late)
		}
	})
}

func TestConcurrentIncrements(t *testing.T) {
	runScene(t, func(c *Config) {
		c.Keys = []KeySpec{{Name: "n", R: majority, W: majority, Check: Atomic}, {Name: "x", R: majority, W: majority, Check: Atomic}}
	}, func(s *scene) {
		const each = 40
		var ops []*Op
		for i := range each {
			for m := range s.machines {
				ops = append(ops, s.clients[0].submit(s.machines[m], "incr", "n", quorums))
				if i < 5 {
					ops = append(ops, s.clients[0].submit(s.machines[m], "setnx", "x", quorums))
				}
			}
		}
		s.await(time.Minute, "all operations", func() bool { return s.outstanding() == 0 })
		winners := 0
		for _, o := range ops {
			if o.Outcome != Acknowledged {
				t.Errorf("%v", o)
			}
			if o.Command == "setnx" && o.Reply.Text == "1" {
				winners++
			}
		}
		if o := s.do(0, quorums, "get", "n"); o.Reply.Text != fmt.Sprint(3*each) || winners != 1 {
			t.Errorf("%d increments made %s; %d SETNX won", 3*each, o.Reply.Text, winners)
		}
	})
}

// TestScanReturnsAllKeys scans the keys, each page at the next node. Meanwhile other keys are added
// and deleted, and a machine restarts.
func TestScanReturnsAllKeys(t *testing.T) {
	need.Long(t)
	runScene(t, func(c *Config) { c.Keys = nil; c.Storage.Fsync = storage.SyncAlways }, func(s *scene) {
		r := rand.New(rand.NewPCG(1, 1))
		const keys = 300
		write := func(command string, i int) {
			if o := s.do(r.IntN(2), quorums, command, fmt.Sprintf("%s%d", []string{"stays", "goes"}[i%2], i)); o.Outcome != Acknowledged {
				t.Fatalf("%v", o)
			}
		}
		for i := range keys {
			write("set", i)
		}
		seen := map[string]int{}
		cursor, pages := uint64(0), 0
		for ; pages == 0 || cursor != 0; pages++ {
			m := s.machines[pages%3]
			page, err := s.scan(m, cursor, 1+r.IntN(20))
			if errors.Is(err, op.ErrNoQuorum) {
				s.runFor(100 * time.Millisecond)
				continue
			}
			if err != nil {
				t.Fatal(err)
			}
			for _, k := range page.Keys {
				seen[string(k)]++
			}
			cursor = page.Cursor
			write([]string{"del", "set"}[r.IntN(2)], 1+2*r.IntN(keys/2))
			if pages%8 == 5 {
				victim := s.machines[2]
				victim.kill()
				victim.start()
				s.awaitWhole("to be whole")
			}
		}
		for i := 0; i < keys; i += 2 {
			if seen[fmt.Sprintf("stays%d", i)] == 0 {
				t.Errorf("stays%d was never returned, in %d pages", i, pages)
			}
		}
	})
}

// scan requests one page from a machine.
func (s *scene) scan(m *machine, cursor uint64, count int) (page keyspace.Page, err error) {
	done := false
	node := m.up()
	s.background.Go(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		page, err = node.Keyspace.Scan(ctx, keyspace.Query{Cursor: cursor, Count: count, Slots: ring.AllSlots(), Levels: quorums})
		s.loop.after(0, func() { done = true })
	})
	s.await(time.Minute, "a page", func() bool { return done })
	return page, err
}

// TestFullDiskSendsNoFailedWrite checks a soft primary that could not append a write to
// its log. The node must not send that write to other replicas later, when reads continue. After a
// restart it would not know of the write.
func TestFullDiskSendsNoFailedWrite(t *testing.T) {
	runScene(t, func(c *Config) { flushEverySecond(c); c.Keys[0].Check = Kept }, func(s *scene) {
		order := s.preferenceList("k")
		first := s.set(order[0], quorums, Acknowledged)
		s.runFor(time.Second) // all replicas have it
		disk := s.machines[order[0]].disk
		disk.SetCapacity(disk.Used())
		s.set(order[0], op.Levels{R: op.One, W: op.All}, Unknown) // up to a majority another node would run it again
		for range 4 {
			s.runFor(300 * time.Millisecond)
			s.do(order[0], ones, "get", "k") // eventually its turns end without an error
		}
		for _, m := range order[1:] {
			s.get(m, ones, first)
		}
		s.machines[order[0]].kill()
		disk.SetCapacity(-1)
		s.get(order[1], quorums, first)
	})
}
