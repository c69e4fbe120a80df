package sim

import (
	"time"
)

// A paused machine models a process stopped by SIGSTOP. It receives and sends nothing. When it
// resumes, the data that arrived meanwhile is in its socket buffers, and it handles that data as if
// it were new. Its peers have dropped its connections by then. A bubble cannot stop timers, so
// node.Testing.Stopped hides from the node that its timers still fire. Its periodic tasks get
// their ticks when it resumes.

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
	n.paused[machine] = &pause{}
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
