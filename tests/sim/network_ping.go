package sim

import (
	"errors"
	"slices"
	"time"

	"kvstore/cluster/liveness"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
	"kvstore/cluster/rpc/ping"
	"kvstore/cluster/rpc/wire"
)

// Each end of a session runs the rule of package ping, as the foreground connection of package rpc does. Nothing
// else tells a node that a peer is paused, cut off or without power.

// startPinger starts the pings of one end. The caller holds mu.
func (n *Network) startPinger(s *session, end int) {
	t := s.ends[end]
	var wakes int // guarded by mu, like all calls of the pinger
	rule := t.o.PingRule(s.ends[1-end].id, rpc.Foreground, func() int { return len(t.peers) + 1 })
	s.pinger[end] = ping.New(time.Now(), rule, func(after time.Duration) {
		wakes++
		mine := wakes
		n.loop.at(n.loop.instant(time.Now().Add(after)), func() { n.step(s, end, func() bool { return mine == wakes }) })
	})
}

// step does what the pinger of an end decides, unless a later wake has replaced this one.
func (n *Network) step(s *session, end int, isLast func() bool) {
	n.mu.Lock()
	t, other := s.ends[end], s.ends[1-end]
	action := ping.Wait
	if isLast() && s.isOpenAt(end) && !n.hold(t.machine, func() { n.step(s, end, isLast) }) {
		action = s.pinger[end].Step(time.Now())
	}
	switch sent := time.Now(); action {
	case ping.Ping, ping.PingAndAsk:
		n.traffic.count(sending{machine: t.machine, kind: wire.Ping})
		n.carry(s, end, n.link(t.machine, other.machine, rpc.Foreground).last, func() { n.answerPing(s, 1-end, sent, action) })
	case ping.Close:
		s.over = true
		n.carry(s, end, sent, func() { n.notifyDown(s, 1-end, errors.New("connection closed")) })
	}
	n.mu.Unlock()
	if action == ping.Close {
		n.notifyDown(s, end, errors.New("nothing heard"))
	}
}

// answerPing handles a ping that has arrived at an end.
func (n *Network) answerPing(s *session, end int, sent time.Time, asked ping.Action) {
	t, other := s.ends[end], s.ends[1-end]
	n.mu.Lock()
	defer n.mu.Unlock()
	if s.over {
		return
	}
	if p := s.pinger[end]; p != nil && asked == ping.PingAndAsk {
		p.Want(time.Now(), ping.Once)
	}
	answer := pong{uptime: t.o.Uptime(), support: t.o.Support(other.id)}
	if t.o.Report != nil {
		answer.report = t.o.Report()
	}
	n.traffic.count(sending{machine: t.machine, kind: wire.Pong})
	n.carry(s, end, sent, func() { n.takePong(s, 1-end, time.Since(sent), answer) })
}

// pong is what the answer to a ping says.
type pong struct {
	uptime  time.Duration
	support liveness.Support
	report  []byte
}

// takePong handles the answer to a ping of an end.
func (n *Network) takePong(s *session, end int, rtt time.Duration, answer pong) {
	t, other := s.ends[end], s.ends[1-end]
	n.mu.Lock()
	isOpen := s.isOpenAt(end)
	isNew := isOpen && s.pinger[end].Pong(time.Now(), rtt)
	n.mu.Unlock()
	if isOpen {
		t.o.Pong(other.id, rtt, answer.uptime, answer.support)
	}
	if isNew {
		t.o.RTT(other.id, rtt)
		t.o.Reported(other.id, rtt, answer.report)
	}
}

// isOpenAt reports whether an end still takes the session for up. The caller holds mu.
func (s *session) isOpenAt(end int) bool { return !s.told[end] && !s.ends[end].closed }

// carry brings a few bytes from an end to the other one, not before a time. Like TCP, it keeps their order, and keeps them
// while the way is blocked or the receiver is paused. The caller holds mu; arrive is called without.
func (n *Network) carry(s *session, end int, notBefore time.Time, arrive func()) {
	from, to := s.ends[end], s.ends[1-end]
	way := [2]int{from.machine, to.machine}
	var try func()
	try = func() {
		n.mu.Lock()
		if n.blocked[way] {
			n.unacknowledged[way] = append(n.unacknowledged[way], try)
		}
		waits := n.blocked[way] || to.closed || n.hold(to.machine, try)
		n.mu.Unlock()
		if !waits {
			arrive()
		}
	}
	at := n.loop.instant(time.Now().Add(300*time.Microsecond + n.delay(from.machine, to.machine)))
	s.carried[end] = slices.MaxFunc([]time.Time{at, notBefore, s.carried[end]}, time.Time.Compare)
	n.loop.at(s.carried[end], try)
}

// retransmit goes on with what carry has kept for a way. The caller holds mu.
func (n *Network) retransmit(from, to int) {
	for _, try := range n.unacknowledged[[2]int{from, to}] {
		n.loop.after(0, try)
	}
	delete(n.unacknowledged, [2]int{from, to})
}

// pinger returns the pinger of the session with a peer, or nil. The caller holds net.mu.
func (t *Transport) pinger(id ring.NodeID) *ping.Pinger {
	if s := t.sending[id]; s != nil {
		return s.pinger[slices.Index(s.ends[:], t)]
	}
	return nil
}

// noteMessage tells the pinger of a session about a message of its peer.
func (t *Transport) noteMessage(from ring.NodeID, m *wire.Message) {
	t.net.mu.Lock()
	defer t.net.mu.Unlock()
	rpc.NoteMessage(t.pinger(from), m)
}

// Ping implements node.Transport.
func (t *Transport) Ping(id ring.NodeID) {
	t.net.mu.Lock()
	defer t.net.mu.Unlock()
	if p := t.pinger(id); p != nil {
		p.Want(time.Now(), ping.Overdue)
	}
}

// Silent implements node.Transport.
func (t *Transport) Silent(id ring.NodeID) time.Duration {
	t.net.mu.Lock()
	defer t.net.mu.Unlock()
	if p := t.pinger(id); p != nil {
		return p.Silent(time.Now())
	}
	return 0
}
