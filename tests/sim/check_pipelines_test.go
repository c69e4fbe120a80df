package sim

import (
	"slices"
	"strings"
	"testing"

	"kvstore/server/command"
)

// newCommand returns a command for a handwritten history. Without a reply its outcome is unknown.
func newCommand(client int, text string, call, ret int64, reply string) *Command {
	c := &Command{Client: client, Words: strings.Fields(text), Call: call, Return: ret, Reply: reply + "\r\n", Outcome: outcomeOfReply(reply)}
	if reply == "" {
		c.Outcome, c.Return = Unknown, Never
	}
	return c
}

func TestCheckOwn(t *testing.T) {
	m := &model{command.NewTable()}
	for _, c := range []struct {
		name     string
		commands []*Command
		right    bool
	}{
		{"in order", []*Command{newCommand(0, "set k a", 1, 5, "+OK"), newCommand(0, "append k b", 2, 6, ":2"), newCommand(0, "get k", 3, 7, "$2\r\nab")}, true},
		{"overtaken", []*Command{newCommand(0, "set k a", 1, 5, "+OK"), newCommand(0, "getset k b", 2, 6, "$1\r\na"), newCommand(0, "set k c", 3, 7, "+OK"), newCommand(0, "get k", 8, 9, "$1\r\nb")}, false},
		{"a reply of the past", []*Command{newCommand(0, "incr k", 1, 5, ":1"), newCommand(0, "incr k", 2, 6, ":1")}, false},
		{"a list in order", []*Command{newCommand(0, "rpush k a", 1, 4, ":1"), newCommand(0, "rpush k b", 2, 5, ":2"), newCommand(0, "lpop k", 3, 6, "$1\r\na")}, true},
		{"a list out of order", []*Command{newCommand(0, "rpush k a", 1, 4, ":1"), newCommand(0, "rpush k b", 2, 5, ":2"), newCommand(0, "lpop k", 3, 6, "$1\r\nb")}, false},
		{"an empty set that exists", []*Command{newCommand(0, "sadd k a", 1, 4, ":1"), newCommand(0, "srem k a", 2, 5, ":1"), newCommand(0, "exists k", 3, 6, ":1")}, false},
		{"several keys", []*Command{newCommand(0, "mset a 1 b 2 a 3", 1, 2, "+OK"), newCommand(0, "mget a b c", 3, 4, "*3\r\n$1\r\n3\r\n$1\r\n2\r\n$-1"), newCommand(0, "del a a b", 5, 6, ":2")}, true},
		{"a key counted twice", []*Command{newCommand(0, "set a 1", 1, 2, "+OK"), newCommand(0, "del a a", 3, 4, ":2")}, false},
		{"a deadline that is about right", []*Command{newCommand(0, "set k a ex 100000", 1, 2, "+OK"), newCommand(0, "ttl k", 3, 4, ":99100")}, true},
		{"a deadline that is gone", []*Command{newCommand(0, "set k a ex 100000", 1, 2, "+OK"), newCommand(0, "ttl k", 3, 4, ":-1")}, false},
		{"a refused command that took effect", []*Command{newCommand(0, "set k a", 1, 2, "-NOQUORUM refused"), newCommand(0, "get k", 3, 4, "$1\r\na")}, false},
		{"an unknown command, late", []*Command{newCommand(0, "set k a", 1, 0, ""), newCommand(0, "get k", 2, 3, "$-1"), newCommand(0, "get k", 4, 5, "$1\r\na")}, true},
		{"an unknown command, undone", []*Command{newCommand(0, "set k a", 1, 0, ""), newCommand(0, "get k", 2, 3, "$1\r\na"), newCommand(0, "get k", 4, 5, "$-1")}, false},
		{"an unknown command, beside reads", []*Command{newCommand(0, "set k a", 1, 0, ""), newCommand(0, "get k", 2, 4, "$1\r\na"), newCommand(0, "exists k", 3, 5, ":0"), newCommand(0, "get k", 6, 7, "$1\r\na")}, true},
		{"an unknown command, undone beside reads", []*Command{newCommand(0, "set k a", 1, 0, ""), newCommand(0, "get k", 2, 4, "$1\r\na"), newCommand(0, "exists k", 3, 5, ":0"), newCommand(0, "get k", 6, 7, "$-1")}, false},
		{"two unknown commands, out of order", []*Command{newCommand(0, "append k a", 1, 0, ""), newCommand(0, "append k b", 2, 0, ""), newCommand(0, "get k", 3, 4, "$2\r\nba")}, true},
		{"an unknown command, twice", []*Command{newCommand(0, "append k a", 1, 0, ""), newCommand(0, "get k", 3, 4, "$2\r\naa")}, false},
		{"an acknowledged write that is lost beside one", []*Command{newCommand(0, "set k a", 1, 2, "+OK"), newCommand(0, "append k b", 3, 0, ""), newCommand(0, "get k", 4, 5, "$1\r\nb")}, false},
	} {
		if err := CheckOwn(m, c.commands); (err == nil) != c.right {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}

func TestCheckShared(t *testing.T) {
	m := &model{command.NewTable()}
	for _, c := range []struct {
		name     string
		promise  Promise
		commands []*Command
		right    bool
	}{
		{"one number twice", UniqueNumbers, []*Command{newCommand(0, "incr k", 1, 3, ":1"), newCommand(1, "incr k", 2, 4, ":1")}, false},
		{"all increments", UniqueNumbers, []*Command{newCommand(0, "incr k", 1, 3, ":2"), newCommand(1, "incr k", 2, 4, ":1"), newCommand(1, "incr k", 5, 0, ""), newCommand(0, "get k", 6, 7, "$1\r\n3")}, true},
		{"a lost increment", UniqueNumbers, []*Command{newCommand(0, "incr k", 1, 3, ":1"), newCommand(1, "incr k", 2, 4, ":2"), newCommand(0, "get k", 6, 7, "$1\r\n1")}, false},
		{"a doubled increment", UniqueNumbers, []*Command{newCommand(0, "incr k", 1, 3, ":1"), newCommand(0, "get k", 6, 7, "$1\r\n2")}, false},
		{"one winner", OneWinner, []*Command{newCommand(0, "setnx k a", 1, 3, ":1"), newCommand(1, "setnx k b", 2, 4, ":0")}, true},
		{"two winners", OneWinner, []*Command{newCommand(0, "setnx k a", 1, 3, ":1"), newCommand(1, "setnx k b", 2, 4, ":1")}, false},
		{"nothing before the first write", NeverMissing, []*Command{newCommand(0, "get k", 1, 2, "$-1"), newCommand(0, "set k a", 3, 5, "+OK"), newCommand(1, "get k", 4, 6, "$-1")}, true},
		{"nothing read", NeverMissing, []*Command{newCommand(0, "set k a", 1, 2, "+OK"), newCommand(1, "get k", 3, 4, "$-1")}, false},
		{"nothing found by SETNX", NeverMissing, []*Command{newCommand(0, "set k a", 1, 2, "+OK"), newCommand(1, "setnx k b", 3, 4, ":1")}, false},
		{"nothing found by SET NX", NeverMissing, []*Command{newCommand(0, "set k a", 1, 2, "+OK"), newCommand(1, "set k b nx", 3, 4, "+OK")}, false},
		{"nothing found by SET XX", NeverMissing, []*Command{newCommand(0, "set k a", 1, 2, "+OK"), newCommand(1, "set k b xx", 3, 4, "$-1")}, false},
		{"nothing found by APPEND", NeverMissing, []*Command{newCommand(0, "set k a", 1, 2, "+OK"), newCommand(1, "append k bc", 3, 4, ":2")}, false},
		{"found by all", NeverMissing, []*Command{newCommand(0, "set k a", 1, 2, "+OK"), newCommand(1, "append k bc", 3, 4, ":3"), newCommand(1, "set k b nx", 5, 6, "$-1"), newCommand(1, "set k b xx", 7, 8, "+OK")}, true},
		{"interleaved", Linearizable, []*Command{newCommand(0, "incr k", 1, 5, ":1"), newCommand(0, "incr k", 2, 6, ":3"), newCommand(1, "incr k", 3, 7, ":2")}, true},
		{"one client's commands exchanged", Linearizable, []*Command{newCommand(0, "incr k", 1, 5, ":2"), newCommand(0, "incr k", 2, 6, ":1")}, false},
		{"reads exchanged beside a write", Linearizable, []*Command{newCommand(0, "incr k", 1, 9, ":1"), newCommand(1, "get k", 2, 6, "$1\r\n1"), newCommand(1, "get k", 3, 7, "$-1")}, true},
		{"a read exchanged with a write", Linearizable, []*Command{newCommand(0, "incr k", 1, 9, ":1"), newCommand(0, "get k", 2, 10, "$-1")}, false},
		{"an increment lost to a reset", Linearizable, []*Command{newCommand(0, "getset k 0", 1, 5, "$-1"), newCommand(1, "incr k", 2, 6, ":1"), newCommand(1, "incr k", 7, 8, ":1")}, false},
		{"a reset between", Linearizable, []*Command{newCommand(0, "getset k 0", 1, 9, "$1\r\n1"), newCommand(1, "incr k", 2, 6, ":1"), newCommand(1, "incr k", 7, 8, ":1")}, true},
		{"an unknown reset", Linearizable, []*Command{newCommand(0, "set k 0", 1, 0, ""), newCommand(1, "incr k", 2, 6, ":1"), newCommand(1, "incr k", 7, 8, ":1")}, true},
	} {
		if err := CheckShared(m, &SharedKey{Promise: c.promise}, c.commands, true); (err == nil) != c.right {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}

// TestPatternsIncludeAllCommands checks that the patterns include every command that runs an
// operation on keys. Streams have a model of their own, in TestStreams.
func TestPatternsIncludeAllCommands(t *testing.T) {
	drawn := make(map[string]bool)
	for _, pattern := range slices.Concat(writePatterns, readPatterns, anyTypePatterns, slices.Concat(typePatterns...)) {
		name, _, _ := strings.Cut(pattern, " ")
		drawn[name] = true
	}
	table := command.NewTable()
	for _, c := range table.All() {
		if c.Op == nil && c.Scatter == nil || c.Name[0] == 'x' {
			continue
		}
		if !drawn[c.Name] {
			t.Errorf("no pattern draws %s", c.Name)
		}
	}
}
