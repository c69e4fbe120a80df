package operating

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kvstore/tests/process"
)

// hotKeys has a client at each node. Each writes growing numbers to keys of its own, and reads the
// keys of all clients in the same pipeline. No read may return less than any client was told before.
type hotKeys struct {
	t     *testing.T
	nodes []*process.Node
	stop  func()

	mu   sync.Mutex
	told [][hotKeysEach]int // guarded by mu: by client, the highest number that a reply has confirmed
}

// hotKeysEach is the number of keys of a client.
const hotKeysEach = 4

func startHotKeys(t *testing.T, nodes []*process.Node) *hotKeys {
	h := &hotKeys{t: t, nodes: nodes, told: make([][hotKeysEach]int, len(nodes))}
	var quit atomic.Bool
	var wg sync.WaitGroup
	h.stop = func() { quit.Store(true); wg.Wait() }
	t.Cleanup(h.stop)
	for client, n := range nodes {
		wg.Go(func() {
			number := 0
			next := func() bool {
				number++
				time.Sleep(2 * time.Millisecond) // bounds the load
				return !quit.Load() && !t.Failed()
			}
			for next() {
				c, err := process.TryDial(t, n.Client)
				if err != nil {
					continue // the node restarts
				}
				for h.round(c, client, number) && next() {
				}
				c.Close()
			}
		})
	}
	return h
}

// note raises what is known of a key, and returns the result.
func (h *hotKeys) note(client, key, number int) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.told[client][key] = max(h.told[client][key], number)
	return h.told[client][key]
}

// round sends one pipeline. It returns false if the node has not served all of it.
func (h *hotKeys) round(c *process.Conn, client, number int) bool {
	key := number % hotKeysEach
	var pipeline strings.Builder
	fmt.Fprintf(&pipeline, "SET hot:%d:%d %d\r\n", client, key, number)
	least := make([]int, len(h.nodes))
	for other := range least {
		fmt.Fprintf(&pipeline, "GET hot:%d:%d\r\n", other, key)
		least[other] = h.note(other, key, 0)
	}
	if c.Raw(pipeline.String()) != nil {
		return false
	}
	if reply, _ := c.Reply(); reply != "OK" {
		return false
	}
	least[client] = h.note(client, key, number)
	for other := range least {
		reply, err := c.Reply()
		if err != nil || strings.HasPrefix(reply, "-") {
			return false
		}
		got, _ := strconv.Atoi(reply) // 0 for a key that does not exist
		if h.note(other, key, got); got < least[other] {
			h.t.Errorf("%s has %s for hot:%d:%d after %d", h.nodes[client].Name, reply, other, key, least[other])
		}
	}
	return true
}

// stopOnceSynced stops the clients when every node has answered a hundred reads by Sync.
func (h *hotKeys) stopOnceSynced() {
	h.t.Helper()
	hundred := regexp.MustCompile(`\nkvstore_reads_synced_total \d{3}`)
	for _, n := range h.nodes {
		process.Await(h.t, func() bool {
			response, err := http.Get("http://" + n.Admin + "/metrics")
			if err != nil {
				return false
			}
			defer response.Body.Close()
			metrics, _ := io.ReadAll(response.Body)
			return hundred.Match(metrics) || h.t.Failed()
		}, func() string { return n.Name + " reads key by key" })
	}
	h.stop()
}
