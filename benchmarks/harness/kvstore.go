//go:build linux

package harness

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"kvstore/server/admin"
	"kvstore/server/relay"
	"kvstore/tests/lab"
)

// Dynamo is the setting that names the profile dynamo.
const Dynamo = "cluster.profile=dynamo"

// EverySecond is the setting with which a node flushes its log as often as the Redis of StartRedis.
const EverySecond = "storage.fsync=everysec"

// Durable is the default of a node, with which it flushes each write.
const Durable = "storage.fsync=always"

// Kvstore is a cluster of kvstore nodes on the loopback interface.
type Kvstore struct {
	Nodes []*lab.Node

	program, dir string
	settings     []string
	delay        time.Duration // between nodes, in each direction
	relayed      atomic.Int64  // see BytesBetweenNodes
	relays       []*relay.Relay
	join         string // gossip address of the first node
}

// StartKvstore starts a new cluster and returns when every node sees all of them. program is the
// executable file, and a setting is "section.key=value". The nodes have Dynamo and EverySecond
// unless a setting overrides them, so programs with different defaults measure the same.
func StartKvstore(ctx context.Context, program, dir string, count int, settings ...string) (*Kvstore, error) {
	return StartDistant(ctx, program, dir, count, 0, settings...)
}

// StartDistant is StartKvstore with a delay in each direction between the nodes. Gossip has none.
func StartDistant(ctx context.Context, program, dir string, count int, delay time.Duration, settings ...string) (*Kvstore, error) {
	program, err := filepath.Abs(program) // a node runs in its own directory
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, lab.Patience)
	defer cancel()
	k := &Kvstore{program: program, dir: dir, settings: settings, delay: delay}
	if err = k.Add(count); err == nil {
		err = lab.AwaitWhole(ctx, k.Nodes)
	}
	if err != nil {
		k.Close()
		return nil, err
	}
	return k, nil
}

// Add starts more nodes, which join the cluster, and does not wait until they have joined.
func (k *Kvstore) Add(count int) error {
	const perNode = 5
	addresses, err := lab.FreeAddresses(&lab.Host{}, perNode*count)
	if err != nil {
		return err
	}
	for at := range slices.Chunk(addresses, perNode) {
		n := &lab.Node{Client: at[0], Admin: at[1]}
		n.Name, n.Host = fmt.Sprintf("n%d", len(k.Nodes)+1), &lab.Host{}
		n.Dir = filepath.Join(k.dir, n.Name)
		own := []string{Dynamo, EverySecond}
		if k.join == "" {
			k.join = at[2]
		} else {
			own = append(own, "cluster.join="+k.join)
		}
		if k.delay > 0 {
			l, err := net.Listen("tcp", at[4])
			if err != nil {
				return err
			}
			r := relay.Start(countingListener{l, &k.relayed}, at[3], func(io.Reader) time.Duration { return k.delay })
			k.relays, own = append(k.relays, r), append(own, "cluster.announce_rpc="+at[4])
		}
		n.Configure(k.program, at[2], at[3], append(own, k.settings...)...)
		if err := n.Start(); err != nil {
			return err
		}
		k.Nodes = append(k.Nodes, n)
	}
	return nil
}

// Servers returns the processes of the nodes.
func (k *Kvstore) Servers() (servers []*lab.Server) {
	for _, n := range k.Nodes {
		servers = append(servers, &n.Server)
	}
	return servers
}

// Close kills the nodes.
func (k *Kvstore) Close() {
	Kill(k.Servers())
	for _, r := range k.relays {
		r.Close()
	}
}

// Kill kills servers.
func Kill(servers []*lab.Server) {
	for _, s := range servers {
		s.Kill()
	}
}

// Get asks the HTTP side of a node for a path.
func Get(ctx context.Context, n *lab.Node, path string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, lab.Patience)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.Admin+path, nil)
	if err != nil {
		return nil, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, fmt.Errorf("ask %s: %w", n.Name, err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = errors.New(response.Status)
	}
	if err != nil {
		return nil, fmt.Errorf("ask %s for %s: %w", n.Name, path, err)
	}
	return body, nil
}

// Quiet reports whether every node sees that no data moves and that none is left to drop. It asks
// the last node first, which knows best, and asks no other while that one is busy.
func (k *Kvstore) Quiet(ctx context.Context) bool {
	for _, n := range slices.Backward(k.Nodes) {
		r, err := RingOf(ctx, n)
		if err != nil || len(r.Transfers) > 0 || r.Moves != nil {
			return false
		}
	}
	return true
}

// RingOf returns the ring of a node.
func RingOf(ctx context.Context, n *lab.Node) (*admin.Ring, error) {
	text, err := Get(ctx, n, "/v1/ring")
	if err != nil {
		return nil, err
	}
	r := &admin.Ring{}
	if err := json.Unmarshal(text, r); err != nil {
		return nil, fmt.Errorf("read the ring of %s: %w", n.Name, err)
	}
	return r, nil
}

// Metric returns the sum of a metric over nodes. The name includes the labels.
func Metric(ctx context.Context, nodes []*lab.Node, name string) (sum float64, err error) {
	for _, n := range nodes {
		text, err := Get(ctx, n, "/metrics")
		if err != nil {
			return 0, err
		}
		value, err := parseMetric(text, name)
		if err != nil {
			return 0, fmt.Errorf("read the metrics of %s: %w", n.Name, err)
		}
		sum += value
	}
	return sum, nil
}

// parseMetric finds a metric in the text format of Prometheus.
func parseMetric(text []byte, name string) (float64, error) {
	for lines := bufio.NewScanner(bytes.NewReader(text)); lines.Scan(); {
		if value, ok := strings.CutPrefix(lines.Text(), name+" "); ok {
			return strconv.ParseFloat(value, 64)
		}
	}
	return 0, fmt.Errorf("no metric %s", name)
}

// Leader returns the index of the node that leads most keys.
func Leader(nodes []*lab.Node) (int, error) {
	const samples = 64
	led := make([]int, len(nodes))
	for key := range samples {
		i, err := leaderOf(nodes, strconv.Itoa(key))
		if err != nil {
			return 0, err
		}
		led[i]++
	}
	return slices.Index(led, slices.Max(led)), nil
}

func leaderOf(nodes []*lab.Node, key string) (int, error) {
	reply, err := Ask(nodes[0].Client, "QUORUM", "KEY", key)
	if err != nil {
		return 0, fmt.Errorf("ask for the leader: %w", err)
	}
	if replicas := valueOf(reply, "replicas").Items; len(replicas) > 0 {
		name := valueOf(replicas[0], "name").Text
		if i := slices.IndexFunc(nodes, func(n *lab.Node) bool { return n.Name == name }); i >= 0 {
			return i, nil
		}
	}
	return 0, fmt.Errorf("QUORUM KEY names no leader: %v", reply)
}

// valueOf returns a value of a map in RESP2, or an empty reply.
func valueOf(pairs lab.Reply, name string) lab.Reply {
	for i := 0; i+1 < len(pairs.Items); i += 2 {
		if pairs.Items[i].Text == name {
			return pairs.Items[i+1]
		}
	}
	return lab.Reply{}
}
