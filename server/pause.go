package server

import (
	"sync"
	"sync/atomic"
	"time"

	"kvstore/server/command"
)

// pause implements CLIENT PAUSE: the node does not start its clients' commands until the time is
// over. It still serves other nodes.
type pause struct {
	state atomic.Uint32 // pausedWrites, pausedAll, or 0 if not paused
	mu    sync.Mutex
	until time.Time   // guarded by mu
	timer *time.Timer // guarded by mu
}

const (
	pausedWrites = 1
	pausedAll    = 2
)

// Pause implements command.Clients. If a pause is active already, the later end and the stricter
// mode apply.
func (s *Server) Pause(d time.Duration, all bool) {
	p := &s.paused
	p.mu.Lock()
	defer p.mu.Unlock()
	state := uint32(pausedWrites)
	if all {
		state = pausedAll
	}
	p.state.Store(max(state, p.state.Load()))
	if until := time.Now().Add(d); until.After(p.until) {
		p.until = until
		if p.timer != nil {
			p.timer.Stop()
		}
		p.timer = time.AfterFunc(d, s.Unpause)
	}
}

// Unpause implements command.Clients.
func (s *Server) Unpause() {
	p := &s.paused
	p.mu.Lock()
	if p.timer != nil {
		p.timer.Stop()
	}
	p.until, p.timer = time.Time{}, nil
	p.state.Store(0)
	p.mu.Unlock()
	for _, n := range s.allSessions() {
		n.conn.Post((*resumeWork)(n))
	}
}

// blocks reports whether a command must wait. CLIENT UNPAUSE never waits.
func (p *pause) blocks(cmd *command.Command) bool {
	switch p.state.Load() {
	case 0:
		return false
	case pausedWrites:
		return cmd.MayWrite() || cmd.Messaging == command.Publishes
	}
	return cmd.FullName() != "client|unpause"
}
