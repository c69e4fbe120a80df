package server

import (
	"slices"
	"sync"
	"time"

	"kvstore/cluster/ring"
	"kvstore/resp"
)

// In the scope cluster, a monitor also shows the commands of the other nodes' clients. MONITOR opens a feed at each
// of those nodes before it replies. The monitor's node then collects the lines of the feeds, until its last monitor
// has left.

const (
	// collectEvery is the time between two requests for lines.
	collectEvery = 20 * time.Millisecond
	// feedLease ends a feed whose node has stopped asking.
	feedLease = 10 * time.Second
)

// The requests for a feed. No command is so short.
const (
	takeLines = "L"
	closeFeed = "C"
)

// overflowed is the answer of a feed that has dropped lines. No line begins so.
const overflowed = "!"

// feed keeps the lines of this node's clients for the monitors of another node.
type feed struct {
	node  ring.NodeID
	lease *time.Timer

	mu            sync.Mutex // guards the rest
	lines         []byte
	hasOverflowed bool
}

func (f *feed) add(line []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.hasOverflowed = f.hasOverflowed || len(f.lines)+len(line) > monitorLimit; f.hasOverflowed {
		f.lines = nil
	} else {
		f.lines = append(f.lines, line...)
	}
}

func (f *feed) take() (lines []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if lines = f.lines; f.hasOverflowed {
		lines = []byte(overflowed)
	}
	f.lines, f.hasOverflowed = nil, false
	return lines
}

// Feed implements command.Clients.
func (s *Server) Feed(to ring.NodeID) { s.monitors.feedOf(to) }

// feedOf returns the feed of a node with a new lease. It opens one if necessary.
func (m *monitors) feedOf(node ring.NodeID) (f *feed) {
	m.change(func(a *audience) {
		if i := slices.IndexFunc(a.feeds, func(f *feed) bool { return f.node == node }); i >= 0 {
			f = a.feeds[i]
			f.lease.Reset(feedLease)
			return
		}
		f = &feed{node: node, lease: time.AfterFunc(feedLease, func() { m.closeFeed(node) })}
		a.feeds = append(a.feeds, f)
	})
	return f
}

func (m *monitors) closeFeed(node ring.NodeID) {
	m.change(func(a *audience) {
		a.feeds = slices.DeleteFunc(a.feeds, func(f *feed) bool {
			if f.node == node {
				f.lease.Stop()
			}
			return f.node == node
		})
	})
}

// servePeer answers another node's request about the clients of this one.
func (s *Server) servePeer(from ring.NodeID, request []byte) ([]byte, error) {
	switch string(request) {
	case takeLines:
		return s.monitors.feedOf(from).take(), nil
	case closeFeed:
		s.monitors.closeFeed(from)
		return nil, nil
	}
	return s.env.ServePeer(from, request)
}

// collectLines brings the lines of the other nodes to the monitors of the cluster. It returns after the last of
// them has left, or when the server ends.
func (s *Server) collectLines() {
	ctx := s.pipelines.Context()
	for ctx.Err() == nil {
		if len(s.monitors.ofCluster()) == 0 {
			for range s.relay.Ask(ctx, []byte(closeFeed)) { // a node that misses it has the lease
			}
			if s.monitors.endCollecting() {
				return
			}
		}
		for _, lines := range s.relay.Ask(ctx, []byte(takeLines)) {
			s.monitors.show(lines)
		}
		select {
		case <-time.After(collectEvery):
		case <-ctx.Done():
		}
	}
}

// show gives the answer of a feed to the monitors of the cluster. It closes them if they have missed lines.
func (m *monitors) show(lines []byte) {
	for _, s := range m.ofCluster() {
		if string(lines) == overflowed {
			s.conn.Post(resp.WorkFunc(s.closeMonitor))
		} else if len(lines) > 0 {
			s.conn.Post(&monitorLine{s, lines})
		}
	}
}

func (m *monitors) ofCluster() []*session {
	m.mu.Lock() // collectLines may begin before its first monitor is stored
	defer m.mu.Unlock()
	if a := m.list.Load(); a != nil {
		return a.ofCluster
	}
	return nil
}

// endCollecting reports whether collectLines may end, because no monitor has come meanwhile.
func (m *monitors) endCollecting() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	a := m.list.Load()
	m.isCollecting = a != nil && len(a.ofCluster) > 0
	return !m.isCollecting
}
