package command

import (
	"bytes"
	"strings"
	"testing"

	"kvstore/cluster/op"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

func callsOf(commands string) (list callList) {
	for command := range strings.SplitSeq(commands, ";") {
		list = list.add(0, bytes.Fields([]byte(command))...)
	}
	return list
}

func TestRedoableTransactions(t *testing.T) {
	table := NewTable()
	for commands, want := range map[string]int{
		"zadd a 1 m;hset b f v":                      2,
		"zrem a m;hdel b f;sadd c m;srem c n":        3,
		"hset {a}1 f v;hset {a}2 f v":                0,
		"zadd a incr 1 m;hset b f v":                 0,
		"sadd a m;lpush b x":                         0,
		"sadd a m;hset a f v;sadd b m":               0,
		strings.Repeat("sadd a m;", 16) + "sadd b m": 0,
	} {
		if got := len(table.redoKeys(nil, callsOf(commands))); got != want {
			t.Errorf("%.40s: %d keys, want %d", commands, got, want)
		}
	}
}

// redoReplica is one replica's object of a key. All replicas of a test share the clock.
type redoReplica struct {
	t     *testing.T
	table *Table
	node  vclock.Incarnation
	clock *hlc.Timestamp
	vclock.Object
}

func (r *redoReplica) run(operation *op.Op, args ...[]byte) []byte {
	c := op.Call{Args: args, Proto: 2}
	if err := op.RunOn(operation, &c, &r.Object, 1, func() vclock.Dot {
		*r.clock++
		return vclock.Dot{Node: r.node, Time: *r.clock}
	}); err != nil {
		r.t.Fatal(err)
	}
	return c.Out
}

// say runs commands, and returns the words of the last reply.
func (r *redoReplica) say(commands string) (reply string) {
	for cmd, args := range r.table.calls(callsOf(commands)) {
		reply = string(bytes.Join(flatten(r.run(cmd.Op, args...)), []byte(" ")))
	}
	return reply
}

func (r *redoReplica) merge(other *redoReplica) {
	vclock.Merge(&r.Object, r.Clone(), other.Clone())
}

// A transaction runs at a soft primary that is then lost. The next one runs the redo. In the end the lost
// one returns with its effects.
func TestRedo(t *testing.T) {
	for _, c := range []struct {
		name, calls    string
		arrives        bool   // the effects reach the next soft primary
		between, later string // commands of other clients, before and after the redo
		want           string // the hash in the end; "TIMEOUT" if the redo fails
	}{
		{"lost", "hset k f 1;hdel k old", false, "", "", "f 1"},
		{"arrived", "hset k f 1;hdel k old", true, "", "", "f 1"},
		{"lost, beside other fields", "hset k f 1", false, "hdel k old", "", "f 1"},
		{"arrived, beside other fields", "hdel k old", true, "hset k g 2", "", "g 2"},
		{"removed since", "hset k f 1", false, "", "hdel k f", "old 0"},
		{"deleted since", "hset k f 1", false, "", "del k;hset k g 2", "g 2"},
		{"added since", "hdel k old", false, "", "hset k old 2", "old 2"},
		{"no effect", "hdel k f", false, "hset k old 2", "", "old 2"},
		{"another client has added it", "hset k f 1", false, "hset k f 1", "", "TIMEOUT"},
		{"another client has removed it", "hdel k old", false, "hdel k old", "", "TIMEOUT"},
		{"arrived, and removed", "hset k f 1", true, "del k", "", "TIMEOUT"},
		{"another type", "hset k f 1", false, "set k v", "", "TIMEOUT"},
	} {
		t.Run(c.name, func(t *testing.T) {
			table, calls := NewTable(), callsOf(c.calls)
			table.Lookup([]byte("del")).Op = table.Lookup([]byte("del")).Scatter.Op
			lost := &redoReplica{t: t, table: table, node: 1, clock: new(hlc.Timestamp)}
			next := &redoReplica{t: t, table: table, node: 2, clock: lost.clock}
			lost.say("hset k old 0")
			next.merge(lost)
			before := lost.run(table.elementState, calls)
			lost.say(c.calls)
			after := lost.run(table.elementState, calls)
			if c.arrives {
				next.merge(lost)
			}
			next.say(c.between)
			got := "TIMEOUT"
			if len(next.run(table.elementRedo, calls, before, after)) > 0 {
				next.say(c.later)
				next.merge(lost)
				got = next.say("hgetall k")
			}
			if got != c.want {
				t.Errorf("%q, want %q", got, c.want)
			}
		})
	}
}
