package lab

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// maxHosts is the maximum number of hosts in a network, including the program's own.
const maxHosts = 64

// frameSize is the size of the largest frame: mtu and its header.
const (
	mtu       = 9000
	frameSize = mtu + 64
)

// Rule is the treatment of frames from one host to another. The zero Rule delivers them at once.
type Rule struct {
	Cut           bool
	Loss          float64 // fraction of lost frames, from 0 to 1
	Delay, Jitter time.Duration
}

// Net is a network of hosts.
type Net struct {
	// Here is the host of the program itself.
	Here *Host

	rules [maxHosts][maxHosts]atomic.Pointer[Rule]
	sent  [maxHosts][maxHosts]atomic.Int64  // bytes of frames, including lost ones
	ports [maxHosts]atomic.Pointer[os.File] // the switch's end of each host's cable

	mu    sync.Mutex
	hosts []*Host // guarded by mu; Here is the first
	wg    sync.WaitGroup
}

// New creates a network with this program as its only host. The program must run inside the
// namespaces of Enter.
func New() (*Net, error) {
	n := &Net{}
	if os.Getenv(insideVariable) == "" {
		return nil, errors.New("make a network: the program has not called Enter")
	}
	var err error
	n.Here, err = n.Add()
	return n, err
}

// Add adds a host.
func (n *Net) Add() (*Host, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	index := len(n.hosts)
	if index == maxHosts {
		return nil, fmt.Errorf("a network has at most %d hosts", maxHosts)
	}
	h, err := newHost(index)
	if err != nil {
		return nil, fmt.Errorf("make host %d: %w", index, err)
	}
	n.hosts = append(n.hosts, h)
	n.ports[index].Store(h.tap)
	n.wg.Go(func() { n.forward(h) })
	return h, nil
}

// Set sets the rule for frames from one host to another.
func (n *Net) Set(from, to *Host, r Rule) { n.rules[from.index][to.index].Store(&r) }

// Both sets the rule for both directions.
func (n *Net) Both(a, b *Host, r Rule) {
	n.Set(a, b, r)
	n.Set(b, a, r)
}

// Around sets the rule for all links of a host.
func (n *Net) Around(h *Host, r Rule) {
	for _, other := range n.all() {
		if other != h {
			n.Both(h, other, r)
		}
	}
}

// Sent returns the number of bytes that one host has sent to another, including lost frames.
func (n *Net) Sent(from, to *Host) int64 { return n.sent[from.index][to.index].Load() }

// Heal removes all rules.
func (n *Net) Heal() {
	for i := range n.rules {
		for j := range n.rules[i] {
			n.rules[i][j].Store(nil)
		}
	}
}

func (n *Net) all() []*Host {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.hosts)
}

// Close removes the hosts. Their servers must have ended.
func (n *Net) Close() {
	for _, h := range n.all() {
		h.close()
	}
	n.wg.Wait()
}

// forward reads the frames of a host until its device is closed.
func (n *Net) forward(from *Host) {
	frame := make([]byte, frameSize)
	var lines [maxHosts]chan delayed // one for each host, created when needed
	defer func() {
		for _, line := range lines {
			if line != nil {
				close(line)
			}
		}
	}()
	for {
		size, err := from.tap.Read(frame)
		if err != nil {
			return
		}
		if size < 14 {
			continue // not a frame
		}
		if frame[0] == macPrefix { // other addresses are groups, to which no host listens
			n.deliver(from.index, int(frame[5]), frame[:size], &lines)
		}
	}
}

// deliver applies the rule to a frame. Frames delayed by a jitter may overtake each other. deliver
// does not keep frame after it returns.
func (n *Net) deliver(from, to int, frame []byte, lines *[maxHosts]chan delayed) {
	if to >= maxHosts {
		return
	}
	n.sent[from][to].Add(int64(len(frame)))
	r := n.rules[from][to].Load()
	if r == nil {
		n.write(to, frame)
		return
	}
	if r.Cut || r.Loss > 0 && rand.Float64() < r.Loss {
		return
	}
	if r.Delay+r.Jitter == 0 {
		n.write(to, frame)
		return
	}
	late := slices.Clone(frame)
	if r.Jitter > 0 {
		time.AfterFunc(r.Delay+rand.N(r.Jitter+1), func() { n.write(to, late) })
		return
	}
	if lines[to] == nil {
		line := make(chan delayed, lineFrames)
		lines[to] = line
		n.wg.Go(func() { n.deliverDelayed(to, line) })
	}
	select {
	case lines[to] <- delayed{time.Now().Add(r.Delay), late}:
	default: // the line is full and drops the frame
	}
}

// lineFrames is the maximum number of frames on a delayed line.
const lineFrames = 8192

// delayed is a frame on a delayed line.
type delayed struct {
	due   time.Time
	frame []byte
}

// deliverDelayed delivers the frames of a delayed line in the order in which they were sent, until
// the line is closed.
func (n *Net) deliverDelayed(to int, line <-chan delayed) {
	for d := range line {
		time.Sleep(time.Until(d.due))
		n.write(to, d.frame)
	}
}

// write passes a frame to a host. A host with a full buffer drops it, as on a real wire.
func (n *Net) write(to int, frame []byte) {
	if port := n.ports[to].Load(); port != nil {
		_, _ = port.Write(frame)
	}
}

// Cluster creates count hosts with one node each, and starts a new cluster. Each node gets a
// directory with its name in dir. Cluster returns when every node is connected to all others.
func (n *Net) Cluster(ctx context.Context, program, dir string, count int, settings ...string) ([]*Node, error) {
	var nodes []*Node
	for i := range count {
		h, err := n.Add()
		if err != nil {
			return nodes, err
		}
		node := NewNode(h, program, dir, fmt.Sprintf("n%d", i+1), nodes, settings...)
		if err := node.Start(); err != nil {
			return nodes, err
		}
		nodes = append(nodes, node)
	}
	return nodes, AwaitWhole(ctx, nodes)
}
