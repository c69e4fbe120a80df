package sim

import (
	"errors"
	"time"
)

// A paused machine models a process stopped by SIGSTOP. It receives and sends nothing. When it
// resumes, the data that arrived meanwhile is in its socket buffers, and it handles that data as if
// it were new. Its peers have dropped its connections by then. A bubble cannot stop timers, so
// cluster.Options.Stopped hides from the node that its timers still fire.

// pause holds the events of a paused machine.
type pause struct {
	held []func()
}

// Pause stops the process of a machine until Resume.
func (n *Network) Pause(machine int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.paused[machine] != nil {
		return
	}
	p := &pause{}
	n.paused[machine] = p
	for _, pair := range n.pairs {
		s := pair.session
		if s == nil || s.ends[0].machine != machine && s.ends[1].machine != machine {
			continue
		}
		n.loop.after(silenceTimeout+n.jitter(s.ends[0].machine, s.ends[1].machine, 250*time.Millisecond), func() {
			n.mu.Lock()
			defer n.mu.Unlock()
			if n.paused[machine] == p && !s.over {
				n.end(s, errors.New("nothing heard for 2s"), 300*time.Millisecond)
			}
		})
	}
}

// Resume continues the process of a machine and runs all events that were held.
func (n *Network) Resume(machine int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	p := n.paused[machine]
	if p == nil {
		return
	}
	delete(n.paused, machine)
	for _, do := range p.held {
		n.loop.after(0, do)
	}
	for _, t := range n.sorted() {
		n.reconnect(t, 700*time.Millisecond)
	}
}

// IsPaused reports whether the process of a machine is paused.
func (n *Network) IsPaused(machine int) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.paused[machine] != nil
}

// Forget drops the pause and the held events of a machine whose process has ended.
func (n *Network) Forget(machine int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.paused, machine)
}

// hold keeps do until a machine resumes. It returns false if the machine is not paused. The caller
// holds mu.
func (n *Network) hold(machine int, do func()) bool {
	p := n.paused[machine]
	if p == nil {
		return false
	}
	p.held = append(p.held, do)
	return true
}

// Hold is like hold, for callers that do not hold mu.
func (n *Network) Hold(machine int, do func()) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.hold(machine, do)
}

// pingEvery is the time between pings on a connection; see package rpc.
const pingEvery = 100 * time.Millisecond

// Ping reports the round-trip time to both ends of each connection, every pingEvery until over
// returns true.
func (n *Network) Ping(over func() bool) {
	if over() {
		return
	}
	var pongs []func()
	n.mu.Lock()
	all := n.sorted()
	for _, t := range all {
		for _, other := range all {
			if s := t.sending[other.id]; s != nil && !s.over && n.connectable(t, other) {
				pongs = append(pongs, n.pong(t, other))
			}
		}
	}
	n.mu.Unlock()
	for _, deliver := range pongs {
		deliver()
	}
	n.loop.after(pingEvery, func() { n.Ping(over) })
}

// pong returns a function that gives t the answer to a ping. The caller holds mu, and calls it without.
func (n *Network) pong(t, other *Transport) (deliver func()) {
	took := 600*time.Microsecond + 2*(n.slow[t.machine]+n.slow[other.machine])
	return func() {
		t.o.Pong(other.id, took, max(other.o.Uptime()-took/2, 1))
		t.o.RTT(other.id, took)
	}
}
