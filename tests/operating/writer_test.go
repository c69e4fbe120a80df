package operating

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"kvstore/tests/process"
)

func TestMain(m *testing.M) { process.Main(m) }

// With these settings a change of the ring is soon done. fewPartitions names no profile, as for an older release.
var (
	fewPartitions = []string{"cluster.partitions=32"}
	smallDynamo   = []string{process.Dynamo, fewPartitions[0]}
)

// writer writes unique keys one after another, and counts the acknowledged ones.
type writer struct {
	t     *testing.T
	round func(i int) []exchange
	stop  func() // stops the writer and waits for it
	mu    sync.Mutex
	done  int             // guarded by mu: keys 0 to done-1 were acknowledged
	wrong map[string]bool // guarded by mu: unexpected replies
}

// pausePerCommand leaves processor time to the nodes' background work, for which most tests wait.
const pausePerCommand = 2 * time.Millisecond

// exchange is a command, as words between spaces, and its reply. An empty reply allows any but an error.
type exchange struct{ command, reply string }

func keyOf(i int) string { return fmt.Sprintf("key:%d", i) }

// startWriter starts a client of all nodes. It uses one node until the connection ends, and then
// the next. It repeats a write without a reply, as reconnecting clients do.
func startWriter(t *testing.T, nodes []*process.Node) *writer {
	t.Helper()
	return startRounds(t, nodes, func(i int) []exchange {
		return []exchange{{"SET " + keyOf(i) + " " + keyOf(i), "OK"}, {"GET " + keyOf(i), keyOf(i)}}
	})
}

// startRounds is startWriter with other commands. A round must be safe to repeat.
func startRounds(t *testing.T, nodes []*process.Node, round func(i int) []exchange) *writer {
	t.Helper()
	w := &writer{t: t, round: round, wrong: map[string]bool{}}
	quit, pause := make(chan struct{}), time.Duration(len(round(0)))*pausePerCommand
	var wg sync.WaitGroup
	w.stop = sync.OnceFunc(func() { close(quit); wg.Wait() })
	t.Cleanup(w.stop)
	wg.Go(func() {
		var c *process.Conn
		defer func() {
			if c != nil {
				c.Close()
			}
		}()
		for at := 0; ; {
			select {
			case <-quit:
				return
			case <-time.After(pause):
			}
			if c == nil {
				var err error
				if c, err = process.TryDial(t, nodes[at%len(nodes)].Client); err != nil {
					at++
					continue
				}
			}
			if w.write(c) {
				continue
			}
			c.Close()
			c = nil
			at++
		}
	})
	return w
}

// write sends the next round. After an error reply, the next call repeats this. It
// returns false if the connection has ended.
func (w *writer) write(c *process.Conn) bool {
	i := w.count()
	for _, x := range w.round(i) {
		reply, err := c.Try(strings.Fields(x.command)...)
		if err != nil {
			return false
		}
		if reply != x.reply && (x.reply != "" || strings.HasPrefix(reply, "-")) {
			w.mu.Lock()
			w.wrong[x.command+": "+reply] = true
			w.mu.Unlock()
			return true // the next call repeats the write
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.done = i + 1
	return true
}

// count returns the number of acknowledged keys.
func (w *writer) count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.done
}

// awaitWrites waits until n additional writes were acknowledged.
func (w *writer) awaitWrites(n int) {
	w.t.Helper()
	target := w.count() + n
	process.Await(w.t, func() bool { return w.count() >= target }, func() string { return "the client makes no progress" })
}

// stopWithoutErrors stops the client, and fails the test if the client saw any error except closed
// connections.
func (w *writer) stopWithoutErrors() {
	w.t.Helper()
	w.stop()
	for reply := range w.wrong {
		w.t.Errorf("the client got %q", reply)
	}
}

// checkKeys checks the first count keys by reading them from a node at a level.
func checkKeys(t *testing.T, n *process.Node, level string, count int) {
	t.Helper()
	c := process.Dial(t, n.Client)
	c.Expect("QUORUM SET R "+level+" TIMEOUT 20000", "OK")
	const batch = 200
	for i := 0; i < count; i += batch {
		args := []string{"MGET"}
		for k := i; k < min(i+batch, count); k++ {
			args = append(args, keyOf(k))
		}
		got := strings.Fields(strings.Trim(c.Do(args...), "[]"))
		for k, key := range args[1:] {
			if len(got) != len(args)-1 || got[k] != key {
				t.Fatalf("%s at R=%s, the key %s of %d: %.300s", n.Name, level, key, count, got[min(k, len(got)):])
			}
		}
	}
}
