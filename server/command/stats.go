package command

import (
	"bytes"
	"sync/atomic"

	"kvstore/cluster/op"
)

// Hz is how often in a second the server runs its periodic tasks.
const Hz = 4

// Stats holds the counters of a node's front end. Any goroutine may update them.
type Stats struct {
	Commands    []CommandStats // by Command.Index
	Connections atomic.Int64   // accepted connections
	Rejected    atomic.Int64   // connections refused for any reason
	Surplus     atomic.Int64   // those of them that were refused at maxclients
	Evicted     atomic.Int64   // connections closed to save memory
	Overflowed  atomic.Int64   // connections closed at a limit of their own output
	Processed   atomic.Int64   // commands run
	Errors      atomic.Int64   // error replies
	InputBytes  atomic.Int64
	OutputBytes atomic.Int64
	Hits        atomic.Int64 // lookups of existing keys
	Misses      atomic.Int64 // lookups of missing keys
	Rate        atomic.Int64 // commands per second
	InputRate   atomic.Int64 // bytes per second
	OutputRate  atomic.Int64
	keptCounts  atomic.Pointer[keptCounts] // for INFO
	// ExpiredAtReset is the number of expired keys at the last reset of the counters.
	ExpiredAtReset atomic.Int64
	// Latency has the times from the arrival of commands until their replies are sent, without refusals. Reset leaves it.
	Latency Timings
	// Reads and Writes count the commands on keys whose reply was no error. Reset leaves them.
	Reads, Writes atomic.Int64
	// Others counts the remaining commands whose reply was no error, such as PING and DBSIZE.
	Others atomic.Int64
	// These count the replies with such an error, also behind a RetryCode. Reset leaves them.
	NoQuorum, Timeouts, Overloaded atomic.Int64

	byCode [len(errorCodes)]atomic.Int64 // error replies
}

// CountLookup counts a lookup of a key. Connections accumulate their lookups and do not call it.
func (s *Stats) CountLookup(found bool) {
	if found {
		s.Hits.Add(1)
	} else {
		s.Misses.Add(1)
	}
}

// errorCodes are the first words of the server's own errors. A script can return any word, and the
// codes become labels of metrics and field names of INFO. So the last one counts all other words.
var errorCodes = [...]string{
	"ERR", "MOVED", "WRONGTYPE", "BUSYGROUP", "BUSYKEY", "CLUSTERDOWN", "CORRUPT", "CROSSSLOT", "DENIED", "EXECABORT", "INVALIDOBJ", "MISCONF", "NOAUTH", "NOGROUP", "NOPERM",
	"NOPROTO", "NOQUORUM", "NOSCRIPT", "NOTBUSY", "OOM", "OVERLOADED", "TIMEOUT", "TRYAGAIN", "UNBLOCKED", "WRONGPASS", "OTHER",
}

// IsRefusal reports whether an error code says that the node or the cluster was in no state to run a command.
// TIMEOUT is no refusal, because its command may have run.
func IsRefusal(code string) bool {
	switch code {
	case "CLUSTERDOWN", "CORRUPT", "MISCONF", "NOQUORUM", "OOM", "OVERLOADED", "TRYAGAIN":
		return true
	}
	return false
}

// CountError counts an error reply, and returns the code under which it counts. reply begins with "-" and its code.
func (s *Stats) CountError(reply []byte) string {
	op.CheckErrorReply(reply)
	s.Errors.Add(1)
	code, rest := cutWord(bytes.TrimPrefix(reply, []byte("-")))
	if next, _ := cutWord(rest); RetryCode(string(next)) == string(code)+" " {
		s.countCause(next)
	} else {
		s.countCause(code)
	}
	i := 0
	for i < len(errorCodes)-1 && errorCodes[i] != string(code) {
		i++
	}
	s.byCode[i].Add(1)
	return errorCodes[i]
}

func (s *Stats) countCause(code []byte) {
	switch string(code) {
	case "NOQUORUM":
		s.NoQuorum.Add(1)
	case "TIMEOUT":
		s.Timeouts.Add(1)
	case "OVERLOADED":
		s.Overloaded.Add(1)
	}
}

// cutWord returns the first word of an error reply, and what follows its end.
func cutWord(text []byte) (word, rest []byte) {
	if end := bytes.IndexAny(text, " \r\n"); end >= 0 {
		return text[:end], text[end+1:]
	}
	return text, nil
}

// ErrorCounts returns the number of error replies for each code that has occurred.
func (s *Stats) ErrorCounts() map[string]int64 {
	counts := map[string]int64{}
	for i, code := range errorCodes {
		if n := s.byCode[i].Load(); n > 0 {
			counts[code] = n
		}
	}
	return counts
}

// CommandStats holds the counters of one command.
type CommandStats struct {
	Calls    atomic.Int64
	Rejected atomic.Int64 // rejected before it ran, for example because of its arguments
	Failed   atomic.Int64 // replied with an error
	Timings               // including waiting
}

// NewStats returns the counters for the commands of a table.
func NewStats(t *Table) *Stats { return &Stats{Commands: make([]CommandStats, t.Len())} }

// Reset sets all counters to zero, like CONFIG RESETSTAT. Concurrent updates may be lost.
func (s *Stats) Reset() {
	for i := range s.Commands {
		c := &s.Commands[i]
		for _, n := range []*atomic.Int64{&c.Calls, &c.Nanos, &c.Rejected, &c.Failed} {
			n.Store(0)
		}
		for j := range c.latencies {
			c.latencies[j].Store(0)
		}
	}
	for _, n := range []*atomic.Int64{&s.Connections, &s.Rejected, &s.Surplus, &s.Evicted, &s.Overflowed, &s.Processed, &s.Errors, &s.InputBytes, &s.OutputBytes, &s.Hits, &s.Misses} {
		n.Store(0)
	}
	for i := range s.byCode {
		s.byCode[i].Store(0)
	}
}
