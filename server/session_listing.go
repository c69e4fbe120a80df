package server

import (
	"sync"

	"kvstore/server/command"
)

// listing is the copy of a session's state that other goroutines see, as in CLIENT LIST.
type listing struct {
	mu   sync.Mutex
	info command.ClientInfo // guarded by mu
}

func (l *listing) set(client *command.Session, working, blocked bool) {
	l.mu.Lock()
	l.info.Session = *client
	l.info.Working, l.info.Blocked = working, blocked
	l.mu.Unlock()
}

// markWorking notes that a worker has a command. It does not read the client, which the worker owns.
func (l *listing) markWorking() {
	l.mu.Lock()
	l.info.Working = true
	l.mu.Unlock()
}

func (l *listing) get() command.ClientInfo {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.info
}
