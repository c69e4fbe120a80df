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
	case c.Blocks != nil:
		return "it may block, and then the client needs its earlier replies"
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

// Writes that wait at the same time share their flushes, whatever comes between them. A leader takes a second flush where its
// plain commands are followed by a program, and a flush of background work may be under way at first.
func TestLogSharesFlushesAcrossEachCommand(t *testing.T) {
	const flush, writes = 200 * time.Millisecond, 10
	spellings := []string{
		"multi;incr a;incr b;exec", `eval "return redis.call('incr', 'undeclared')" 0`, `eval "return redis.call('incr', KEYS[1])" 1 a`,
		"select 1;mset a 1 b 2;select 0",
	}
	for _, c := range command.NewTable().All() {
		needsSettings := c.Name == "lcs" || c.Name == "waitaof" // which the servers of the simulator lack
		if whyFlushesAlone(c) == "" && !c.RunsScript() && !needsSettings {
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
				c := s.at(m)
				s.runFor(2 * flush)
				began := time.Now()
				if c.together(commands...); time.Since(began) >= 4*flush {
					t.Errorf("%d writes with %q between them take %v at %s", writes, between, time.Since(began), m.name())
				}
			}
		}
	})
}
