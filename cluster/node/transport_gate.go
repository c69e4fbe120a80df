package node

import "sync/atomic"

// gate holds up messages that arrive before the node can answer them.
type gate struct {
	isOpen atomic.Bool
	opened chan struct{} // closed by open
}

func newGate() *gate { return &gate{opened: make(chan struct{})} }

func (g *gate) open() {
	g.isOpen.Store(true)
	close(g.opened)
}

// wait waits until the gate is open. It returns false when the node ends before that.
func (g *gate) wait(done <-chan struct{}) bool {
	if g.isOpen.Load() {
		return true
	}
	select {
	case <-g.opened:
		return true
	case <-done:
		return false
	}
}
