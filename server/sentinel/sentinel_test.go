package sentinel

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// world is some servers. A node that is cut off reaches nobody, and a paused one answers nobody.
type world struct {
	servers   []*Server
	mu        sync.Mutex
	cut       int
	paused    int
	mute      int    // its greetings are lost, although its connections stand
	name      string // whose master the test follows
	preferred []uint64
	last      []int
	greetings int
}

type view struct {
	*world
	id int
}

func (v view) Outlook() Outlook {
	var ids []uint64
	v.mu.Lock()
	defer v.mu.Unlock()
	for id := range v.servers {
		if id != v.id && id != v.cut && v.id != v.cut {
			ids = append(ids, uint64(id))
		}
	}
	return Outlook{Peers: ids, Members: len(v.servers), Serves: len(ids) > 0, Preferred: v.preferred, RanksLast: slices.Contains(v.last, v.id)}
}

func (v view) Greet(ctx context.Context, id uint64, greeting []byte) ([]byte, error) {
	v.mu.Lock()
	v.greetings++
	paused := v.paused == int(id) || v.mute == v.id || v.mute == int(id)
	v.mu.Unlock()
	if paused {
		<-ctx.Done()
		return nil, errors.New("no answer")
	}
	return v.servers[id].Greeted(greeting)
}

func newWorld(t *testing.T) *world { return newWorldOf(t, 3) }

func newWorldOf(t *testing.T, count int) *world {
	w := &world{cut: -1, paused: -1, mute: -1, name: "a"}
	for id := range count {
		s := newServer(Options{Names: []string{"a", "z"}, Cluster: view{w, id}, ID: uint64(id), Refuse: func(net.Addr) string { return "" },
			Master: fmt.Sprint("m:", id), Sentinel: fmt.Sprint("s:", id)})
		s.conns[&conn{server: s}] = true
		w.servers = append(w.servers, s)
		t.Cleanup(func() { s.stop(); s.wg.Wait() })
	}
	return w
}

// after lets time pass, and returns the node that all running nodes name.
func (w *world) after(t *testing.T, d time.Duration, cut, paused int) int {
	t.Helper()
	w.mu.Lock()
	w.cut, w.paused = cut, paused
	w.mu.Unlock()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(greetInterval) {
		for id, s := range w.servers {
			if id != paused {
				s.tick()
			}
		}
	}
	synctest.Wait()
	var named []uint64
	for id, s := range w.servers {
		if s.mu.Lock(); id != cut && id != paused {
			named = append(named, s.masters[w.name].ID)
		}
		s.mu.Unlock()
	}
	if len(slices.Compact(slices.Clone(named))) != 1 {
		t.Fatalf("the nodes name %v", named)
	}
	return int(named[0])
}

func TestFurtherNameReturnsAfterTheProbation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.name = "z"
		first := w.after(t, 2*probation, -1, -1)
		for _, fault := range [][2]int{{first, -1}, {-1, first}} {
			second := w.after(t, 2*silence, fault[0], fault[1])
			if early, late := w.after(t, probation-time.Second, -1, -1), w.after(t, 3*time.Second, -1, -1); second == first || early != second || late != first {
				t.Errorf("fault %v: the master is %d, then %d and %d", fault, second, early, late)
			}
		}
		w.servers[first].Leave()
		if w.after(t, 0, -1, -1) == first {
			t.Error("a node that stops is still the master")
		}
	})
}

func TestLostMasterIsReplacedBeforeTheNextGreeting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		first := w.after(t, 2*probation, -1, -1)
		for _, s := range w.servers {
			s.Lost(uint64(first))
		}
		w.cut = first
		for _, s := range w.servers {
			if len(s.urgent) > 0 {
				s.tick()
			}
		}
		if w.after(t, 0, first, -1) == first {
			t.Error("a node whose connections have ended is still the master")
		}
	})
}

func TestAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.after(t, time.Second, 2, -1)
		old := w.after(t, time.Second, -1, -1)
		s := w.servers[2]
		ours, theirs := net.Pipe()
		defer ours.Close()
		s.wg.Go(func() { s.serve(theirs) })
		in := bufio.NewReader(ours)
		expect := func(command, want string) {
			t.Helper()
			if command != "" {
				_, _ = io.WriteString(ours, command+"\r\n") // the read fails too
			}
			_, _ = in.Peek(1)
			got, _ := in.Peek(in.Buffered())
			if !strings.Contains(strings.ReplaceAll(string(got), "\r\n", " "), want) {
				t.Errorf("%s: %q lacks %q", command, got, want)
			}
			_, _ = in.Discard(len(got))
		}
		for command, want := range map[string]string{
			"SENTINEL get-master-addr-by-name a": fmt.Sprint("*2 $1 m $1 ", old), "SENTINEL get-master-addr-by-name b": "*-1", "SENTINEL master b": "-ERR No such master",
			"SENTINEL masters": "flags $6 master", "SENTINEL sentinels a": "$1 s $4 port $1 1", "SENTINEL replicas a": "flags $5 slave", "SENTINEL slaves": "-ERR wrong number",
			"SENTINEL failover a": "every node is a master", "ROLE": "sentinel *2 $1 a", "INFO": "redis_mode:sentinel", "GET k": "-ERR unknown command",
			"CLIENT SETNAME n": "+OK", "AUTH x": "-ERR AUTH", "PING": "+PONG", "HELLO 4": "-NOPROTO",
			"CLIENT TRACKING ON OPTIN": "+OK", "CLIENT NO-EVICT on": "+OK", "CLIENT TRACKING maybe": "-ERR syntax",
		} {
			expect(command, want)
		}
		expect("SUBSCRIBE +switch-master", "*3 $9 subscribe")
		expect("PING", "*2 $4 pong")
		expect("HELLO 3", "%6 ")
		expect("PSUBSCRIBE *r", ">3 $10 psubscribe $2 *r :2")
		message := fmt.Sprintf("+switch-master $9 a m %d m %d ", old, w.after(t, time.Second, old, -1))
		expect("", ">3 $7 message $14 "+message+">4 $8 pmessage $2 *r $14 "+message)
		expect("*1\r\n$99999999", "-ERR Protocol error")
	})
}

func TestHealthyClusterKeepsItsMasters(t *testing.T) {
	for late := range 3 {
		for _, name := range []string{"a", "z"} {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				w.name = name
				w.after(t, 2*time.Second, late, -1)
				first := w.after(t, time.Second, -1, -1)
				for i := range 70 {
					if now := w.after(t, time.Second, -1, -1); now != first {
						t.Fatalf("%s moves from %d to %d after %d s", name, first, now, i)
					}
				}
			})
		}
	}
}

func TestCutOffNodeNeverNamesItself(t *testing.T) {
	for name, begin := range map[string]func(*testing.T, *world){
		"at once":                  func(*testing.T, *world) {},
		"one link after the other": func(_ *testing.T, w *world) { w.servers[1].Lost(0) },
		"in silence": func(t *testing.T, w *world) {
			w.mute = 1
			w.after(t, silence+2*greetInterval, -1, -1)
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			master, s := w.after(t, 2*probation, -1, -1), w.servers[1]
			client := &conn{server: s, proto: 2, patterns: []string{"+switch-master"}, unsent: make(chan []byte, maxUnsent)}
			s.conns[client] = true
			s.o.Names = s.o.Names[:1]
			begin(t, w)
			w.after(t, 3*silence, 1, -1)
			if m, _ := s.named("a"); int(m.ID) != master || len(client.unsent)+len(s.replicas("a")) > 0 {
				t.Errorf("%s: it names %d and the replicas %v, after %d switches", name, m.ID, s.replicas("a"), len(client.unsent))
			}
		})
	}
}

func TestAllNamesFollowThePreferredPrimary(t *testing.T) {
	for _, name := range []string{"a", "z"} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			w.name, w.preferred = name, []uint64{2, 1, 0}
			got := []int{w.after(t, 2*silence, -1, -1), w.after(t, 2*silence, 2, -1), w.after(t, 2*silence, -1, -1)}
			if !slices.Equal(got, []int{2, 1, 2}) {
				t.Errorf("%s before, during and after the failure: %v", name, got)
			}
		})
	}
}

func TestNameLeavesADegradedNodeForGood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		var got []int
		for _, w.last = range [][]int{nil, {0}, nil, {0, 1, 2}} {
			got = append(got, w.after(t, 2*silence, -1, -1))
		}
		if !slices.Equal(got, []int{0, 1, 1, 1}) {
			t.Errorf("the masters are %v", got)
		}
	})
}
