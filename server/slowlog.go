package server

import (
	"bytes"
	"time"

	"kvstore/server/command"
)

// slowInfo is the slow log's information about a parked command. The arguments are no longer
// available when the command completes, and copying them would slow down every command.
type slowInfo struct {
	since time.Time // zero for a command that was not parked
	key   [48]byte  // the first bytes of the first key
	size  int       // length of the whole key
	args  int       // number of arguments of the whole command
	all   [][]byte  // a copy of these, or nil; see keepForSlowLog
}

// maxSlowCopy bounds the size of a command whose arguments are copied for the slow log.
const maxSlowCopy = 16 << 10

func (b *slowInfo) set(now time.Time, key []byte, args int) {
	b.since, b.size, b.args, b.all = now, len(key), args, nil
	copy(b.key[:], key)
}

// keepForSlowLog is slowInfo.set for the present command. It copies the arguments while every command is timed.
func (s *session) keepForSlowLog(b *slowInfo, key []byte, args [][]byte) {
	if b.set(s.now(), key, len(args)); s.timesLocal() && s.size <= maxSlowCopy {
		b.all = copyArgs(args)
	}
}

// now returns the time of this turn. It reads the clock at most once per turn, which is precise
// enough for a command that waited for other nodes.
func (s *session) now() time.Time {
	if s.turnTime.IsZero() {
		s.turnTime = time.Now()
	}
	return s.turnTime
}

// logSlowParked adds a parked command to the slow log if it was slow. Commands of a connection that
// waited from the same turn to the same turn get one entry, unless every command is timed. An entry costs
// as much as a command, and a busy node would otherwise make one for each.
func (s *session) logSlowParked(cmd *command.Command, b *slowInfo) {
	log := s.server.env.Slow
	if b.since.IsZero() {
		return
	}
	took := s.now().Sub(b.since)
	if !log.Slow(took) || took == s.lastSlow && !s.timesLocal() {
		return
	}
	if s.lastSlow = took; b.all != nil {
		log.Add(cmd, &s.Session, b.all, 0, took)
		return
	}
	args := bytes.Split([]byte(cmd.FullName()), []byte("|"))
	more := b.args - len(args) - 1
	log.Add(cmd, &s.Session, append(args, b.key[:min(b.size, len(b.key))]), more, took)
}

// logSlow adds a command to the slow log if it was slow. args are still valid.
func (s *session) logSlow(cmd *command.Command, args [][]byte, took time.Duration) {
	if log := s.server.env.Slow; log.Slow(took) {
		log.Add(cmd, &s.Session, args, 0, took)
	}
}

// timesLocal reports whether the slow log's threshold is below a millisecond. Only then are
// commands timed that this node completes from memory, which takes microseconds.
func (s *session) timesLocal() bool {
	limit := s.server.env.Slow.Limit()
	return limit > 0 && limit < time.Millisecond
}
