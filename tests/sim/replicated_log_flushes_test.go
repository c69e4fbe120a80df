package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"kvstore/server/command"
)

// whyFlushesAlone returns why a command may wait for the commit of the writes before it, or nothing.
func whyFlushesAlone(c *command.Command) string {
	switch {
	case c.Blocks != nil && !c.Pops():
		return "it may wait for a stream, and then the client needs its earlier replies"
	case c.Has(command.Watches), c.Has(command.Executes), c.Has(command.Unqueued):
		return "it begins or ends a transaction; whole ones are among the spellings"
	case c.Has(command.Aloof), c.Has(command.Inert), c.Messaging == command.Publishes:
	case c.Op == nil && c.Scatter == nil && c.Atomic == nil && !c.Isolated:
		return "it uses no key: it lists a database, or shows or changes the server or the connection"
	case slices.Contains([]string{"swapdb", "flushdb", "flushall"}, c.Name):
		return "it changes a whole database"
	}
	return ""
}

// popsThatFind has a call of each blocking pop and move, behind the write that gives it an element.
var popsThatFind = map[string]string{
	"blpop": "rpush l a;blpop l 0", "brpop": "rpush l a;brpop l 0", "blmpop": "rpush l a;blmpop 0 1 l left",
	"blmove": "rpush l a;blmove l to left left 0", "brpoplpush": "rpush l a;brpoplpush l to 0",
	"blmovem": "rpush l a;blmovem l to left left 0", "bzmpop": "zadd z 1 a;bzmpop 0 1 z min",
	"bzpopmin": "zadd z 1 a;bzpopmin z 0", "bzpopmax": "zadd z 1 a;bzpopmax z 0",
}

// Writes that wait at the same time share their flushes, whatever comes between them. A leader takes a second flush where its
// plain commands are followed by a program, and a try may meet a flush of background work.
func TestLogSharesFlushesAcrossEachCommand(t *testing.T) {
	const flush, writes = 200 * time.Millisecond, 10
	spellings := []string{
		"multi;incr a;incr b;exec", `eval "return redis.call('incr', 'undeclared')" 0`, `eval "return redis.call('incr', KEYS[1])" 1 a`,
		"select 1;mset a 1 b 2;select 0",
	}
	for _, c := range command.NewTable().All() {
		needsSettings := c.Name == "lcs" || c.Name == "waitaof" // which the servers of the simulator lack
		switch spelling, finds := popsThatFind[c.Name]; {
		case finds:
			spellings = append(spellings, spelling)
		case whyFlushesAlone(c) == "" && !c.RunsScript() && !needsSettings:
			spellings = append(spellings, c.Name+strings.Repeat(" 1", max(c.Arity, -c.Arity)-1))
		}
	}
	inLogScene(t, func(s logScene) {
		slowLogs(flush, s.machines...)
		for _, m := range []*machine{s.leader, s.followers[0]} {
			for _, between := range spellings {
				var commands []string
				for i := range writes {
					commands = append(append(commands, fmt.Sprint("incr k", i)), strings.Split(between, ";")...)
				}
				c, took := s.at(m), time.Hour
				for try := 0; try < 3 && took >= 3*flush; try++ {
					s.runFor(2 * flush)
					began := time.Now()
					c.together(commands...)
					took = time.Since(began)
				}
				if took >= 3*flush {
					t.Errorf("%d writes with %q between them take %v at %s", writes, between, took, m.name())
				}
			}
		}
	})
}
