package server

import (
	"sync/atomic"
	"time"

	"kvstore/cluster/coordinator"
	"kvstore/server/command"
)

// A session keeps its own counts and adds them to the server's counters once per turn. If event
// loops updated shared counters for each command, they would contend for the same cache lines.

// publishCounters adds the session's counts to the server's.
func (s *session) publishCounters() {
	moveCount(&s.processed, &s.server.stats.Processed)
	moveCount(&s.hits, &s.server.stats.Hits)
	moveCount(&s.misses, &s.server.stats.Misses)
}

func moveCount(own *int64, all *atomic.Int64) {
	if *own > 0 {
		all.Add(*own)
		*own = 0
	}
}

// countLookup counts a key as a hit or a miss. Like Redis it counts each key that a command looks
// up to return its value. A write reports its hit only in the reply.
func (s *session) countLookup(c *call, reply []byte) {
	found := c.Found
	switch {
	case c.Err != nil || len(reply) == 0 || reply[0] == '-':
		return
	case !c.Op.Write:
	case c.returnsValue:
		found = reply[0] == '$' && reply[1] != '-'
	default:
		return
	}
	if found {
		s.hits++
	} else if s.misses++; c.lookedUp != nil {
		s.server.hub.Missed(c.DB, c.lookedUp)
	}
}

// countLookups counts the keys of a batch of reads.
func (s *Server) countLookups(parts []*coordinator.Request) {
	if parts[0].Op.Write {
		return
	}
	read, found := int64(0), int64(0)
	for _, r := range parts {
		if r.Err == nil {
			read++
			if r.Found {
				found++
			}
		}
	}
	s.stats.Hits.Add(found)
	s.stats.Misses.Add(read - found)
}

// countCommand counts a completed command.
func (s *session) countCommand(cmd *command.Command, reply []byte, took time.Duration) {
	n := &s.server.stats.Commands[cmd.Index()]
	n.Calls.Add(1)
	if took > 0 {
		n.Time(took, 1)
	}
	if len(reply) > 0 && reply[0] == '-' {
		n.Failed.Add(1)
		s.server.stats.CountError(reply)
	}
}
