package pipeline

import (
	"sync/atomic"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/pubsub"
	"kvstore/server/command"
)

// counters counts a session's commands and lookups. It adds the most frequent counts to the server's
// once per turn. Otherwise the event loops would contend for the same cache lines in each command.
type counters struct {
	stats *command.Stats
	hub   *pubsub.Hub // publishes misses

	started       uint64 // all commands of the session
	refused       uint64 // those of them whose reply was a refusal
	processed     int64  // commands not yet added to stats
	reads, writes int64  // served commands on keys, not yet added to stats
	others        int64  // other commands whose reply was no error, not yet added to stats
	hits, misses  int64  // lookups not yet added to stats

	sampler command.Sampler // of the commands that complete at once
	timed   timedCalls      // not yet added to stats
}

// timedCalls is calls of one command that took the same time, as those of a pipeline mostly do.
type timedCalls struct {
	cmd   *command.Command
	took  time.Duration
	calls int64
}

// time notes how long a command has taken.
func (n *counters) time(cmd *command.Command, took time.Duration) {
	if n.timed.cmd != cmd || n.timed.took != took {
		n.publishTimed(timedCalls{cmd: cmd, took: took})
	}
	n.timed.calls++
}

func (n *counters) publishTimed(next timedCalls) {
	if t := &n.timed; t.calls > 0 {
		n.stats.Commands[t.cmd.Index()].Time(t.took, t.calls)
	}
	n.timed = next
}

// start counts a command that will get a reply.
func (n *counters) start() {
	n.started++
	n.processed++
}

// takeBack reverses start for commands that will start again.
func (n *counters) takeBack(commands uint64) {
	n.started -= commands
	n.processed -= int64(commands)
}

// accepted returns the number of the session's commands without those that were refused.
func (n *counters) accepted() int64 { return int64(n.started - n.refused) }

// addLookups counts the lookups of a transaction.
func (n *counters) addLookups(hits, misses int64) {
	n.hits += hits
	n.misses += misses
}

// publish adds the session's counts to the server's.
func (n *counters) publish() {
	n.publishTimed(timedCalls{})
	moveCount(&n.processed, &n.stats.Processed)
	moveCount(&n.reads, &n.stats.Reads)
	moveCount(&n.writes, &n.stats.Writes)
	moveCount(&n.others, &n.stats.Others)
	moveCount(&n.hits, &n.stats.Hits)
	moveCount(&n.misses, &n.stats.Misses)
}

func moveCount(own *int64, all *atomic.Int64) {
	if *own > 0 {
		all.Add(*own)
		*own = 0
	}
}

// lookup is what decides whether a command counts as a hit or a miss.
type lookup struct {
	isWrite      bool
	returnsValue bool // the command returns the key's value, even if it writes
	found        bool
}

func lookupOf(cmd *command.Command, o *op.Op, args [][]byte) lookup {
	return lookup{isWrite: o.Write, returnsValue: cmd.ReturnsValue != nil && cmd.ReturnsValue(args)}
}

// countLookup counts a key as a hit or a miss. Like Redis it counts each key that a command looks
// up to return its value. A write reports its hit only in the reply.
func (n *counters) countLookup(l lookup, reply []byte) (isMiss bool) {
	switch {
	case len(reply) == 0 || reply[0] == '-':
		return false
	case !l.isWrite:
	case l.returnsValue:
		l.found = reply[0] == '$' && reply[1] != '-'
	default:
		return false
	}
	if l.found {
		n.hits++
	} else {
		n.misses++
	}
	return !l.found
}

// lookup is countLookup for a call. It also publishes a miss.
func (n *counters) lookup(c *call, reply []byte) {
	if c.lookup.found = c.Found; c.Err == nil && n.countLookup(c.lookup, reply) && c.lookedUp != nil {
		n.hub.Missed(c.DB, c.lookedUp)
	}
}

// complete counts a completed command.
func (n *counters) complete(cmd *command.Command, reply []byte, took time.Duration) {
	of := &n.stats.Commands[cmd.Index()]
	of.Calls.Add(1)
	if took > 0 {
		of.Time(took, 1)
	}
	switch {
	case len(reply) > 0 && reply[0] == '-':
		of.Failed.Add(1)
		n.fail(reply)
	case cmd.Flags&command.ReadOnly != 0 && len(cmd.KeySpecs) > 0:
		n.reads++
	case cmd.Writes() || cmd.RunsScript():
		n.writes++
	default:
		n.others++
	}
}

// fail counts an error reply.
func (n *counters) fail(reply []byte) {
	if command.IsRefusal(n.stats.CountError(reply)) {
		n.refused++
	}
}
