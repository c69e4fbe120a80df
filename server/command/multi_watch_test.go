package command

import (
	"slices"
	"strings"
	"testing"

	"kvstore/cluster/keyspace/evict"
	"kvstore/cluster/op"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// shortMark returns the fields that a mark has had since release 0.2.0.
func shortMark(mark []byte) []byte {
	return slices.Concat(mark[:changesAt], mark[markSize-digestSize:])
}

// onKey runs an operation on the key k, and returns its reply.
func (c *fakeClient) onKey(o *op.Op, args ...[]byte) []byte {
	return c.node.run(&op.Request{Op: o, Key: []byte("k"), Args: args, Proto: 2})
}

// happen runs commands, and does to the key k what the store does by itself.
func (c *fakeClient) happen(t *testing.T, events string) {
	for event := range strings.SplitSeq(events, "; ") {
		o, writes := c.node.objects[fakeKey{0, "k"}], c.node.writes
		switch event {
		case "":
		case "wait":
			c.node.now += 10_000
		case "drop":
			if c.onKey(evict.Ops()[1]); c.node.writes == writes {
				t.Fatalf("%s: nothing was dropped", events)
			}
		case "collect":
			delete(c.node.objects, fakeKey{0, "k"})
		case "carry":
			o.Term, o.Carried = o.Term+1, hlc.FromMillis(c.node.now)
		case "old tombstone", "old value":
			old, merged := vclock.Sibling{Kind: vclock.Tombstone}, new(vclock.Object)
			if event == "old value" {
				old = vclock.Sibling{Kind: vclock.Counter, Delta: 1}
			}
			other := new(vclock.Object)
			if _, err := other.Update(vclock.Dot{Node: 9, Time: 5}, nil, old); err != nil {
				t.Fatal(err)
			}
			vclock.Merge(merged, o, other)
			*o = *merged.Clone()
		default:
			if reply := c.do(strings.Fields(event)...); strings.HasPrefix(reply, "-") {
				t.Fatalf("%s: %s", event, reply)
			}
		}
	}
}

func TestMarksShowOnlyWhatClientsSee(t *testing.T) {
	const expired, fields = "SET k v PX 5; wait", "HSET k f v; HSETEX k PX 5 FIELDS 1 g v"
	for _, w := range []struct {
		before, between string
		same            bool
	}{
		{expired, "drop", true},
		{expired, "drop; collect", true},
		{expired, "drop; carry", true},
		{expired + "; drop", "collect", true},
		{"RPUSH k v; PEXPIRE k 5; wait", "drop", true},
		{"INCR k; PEXPIRE k 5; wait", "drop", true},
		{"HSETEX k PX 5 FIELDS 1 g v; wait", "drop", true},
		{fields + "; wait", "drop", true},
		{"SET k v", "carry", true},
		{"SET k v", "old tombstone", true},
		{"SET k v; DEL k", "old tombstone", true},

		{expired, "SET k v; DEL k", false},
		{expired, expired, false},
		{expired, expired + "; drop", false},
		{expired + "; drop", expired + "; drop", false},
		{"", expired + "; drop", false},
		{"SET k v PX 5", "wait", false},
		{"SET k v PX 5", "wait; drop", false},
		{"SET k v", "SET k v", false},
		{"SET k v", "EXPIRE k 99; PERSIST k", false},
		{"INCR k", "old value", false},
		{fields, "wait", false},
		{fields, "wait; drop", false},
		{fields + "; wait; drop", "HSET k f v", false},
		{fields + "; wait", "HSETEX k PX 5 FIELDS 1 g v; wait; drop", false},
	} {
		c := newFakeClient(t)
		c.happen(t, w.before)
		mark := c.onKey(opMark, markOfWatch...)
		c.happen(t, w.between)
		if same := string(c.onKey(opMark, wordOfExec, mark)) == ":1\r\n"; same != w.same {
			t.Errorf("%s; WATCH; %s: unchanged: %v", w.before, w.between, same)
		}
	}
}

func TestMovesIgnoreWhatTheStoreDoes(t *testing.T) {
	c, m := newFakeClient(t), newMover()
	c.happen(t, "RPUSH k v")
	fetched := c.onKey(m.fetch, []byte("move-fetch"))
	c.happen(t, "carry")
	if c.onKey(m.drop, dropArgs("rename_from", fetched)...); c.do("EXISTS", "k") != c.do("EXISTS", "missing") {
		t.Error("a new term keeps the source of RENAME")
	}

	c.happen(t, "HSET k f v; HSETEX k PX 5 FIELDS 1 g v; wait")
	dump := c.onKey(opMigrateFetch)
	c.happen(t, "drop")
	if reply := c.onKey(opMigrateDrop, dump[len(dump)-8:]); string(reply) != ":1\r\n" {
		t.Error("the removal of expired fields keeps the source of MIGRATE")
	}
}
