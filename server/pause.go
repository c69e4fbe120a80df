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
		n.conn.Post((*unpauseWork)(n))
	}
}

// unpauseWork is the Work that continues with the input after a pause.
type unpauseWork session

func (w *unpauseWork) Run() {
	s := (*session)(w)
	s.flow.setPostponed(false, &s.server.blocked)
	s.resume()
}

// postpones reports whether a command must wait for the end of a pause. CLIENT UNPAUSE and health checks never wait.
func (s *session) postpones(cmd *command.Command, args [][]byte) (waits bool) {
	switch s.server.paused.state.Load() {
	case pausedWrites:
		waits = s.mayWrite(cmd, args)
	case pausedAll:
		waits = !cmd.Has(command.Unpauses) && !s.hasInquired()
	}
	s.flow.setPostponed(waits, &s.server.blocked)
	return waits
}
