package command

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kvstore/cluster/op"
	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/tests/need"
)

// countedRecords stores heads and pages like a replica, and counts the records that operations read. A head
// counts once for each KiB.
type countedRecords struct {
	node    *fakeNode
	heads   map[fakeKey][]byte
	pages   map[[2]uint64][]byte
	undo    []func()
	tallies collection.Tallies
	head    []byte
	reads   int
}

func (s *countedRecords) AppendPage(dst []byte, tree, number uint64) ([]byte, error) {
	s.reads++
	return append(dst, s.pages[[2]uint64{tree, number}]...), nil
}

func (s *countedRecords) ReadOmitted(_ *vclock.Object, beforeEnd, n int) ([]byte, error) {
	s.reads += 1 + n>>10
	return s.head[len(s.head)-beforeEnd:][:n], nil
}

func (s *countedRecords) NextDot(hlc.Timestamp) (vclock.Dot, error) { return s.node.nextDot(), nil }
func (s *countedRecords) Alone() bool                               { return false }
func (s *countedRecords) Situation() collection.Situation {
	return collection.Situation{Self: s.node.id, First: true}
}

func (s *countedRecords) Collection(o *vclock.Object) *collection.Copy {
	c := new(collection.Copy)
	c.Open(o, collection.Env{Pages: s, Writer: s, Tallies: &s.tallies})
	return c
}

func (s *countedRecords) run(operation *op.Op, k fakeKey, c *op.Run) []byte {
	var o vclock.Object
	s.head, s.reads = s.heads[k], s.reads+1
	isOutline := operation.Outline && len(s.head) > 1024 && o.DecodeOutline(s.head[:1024], len(s.head))
	if s.head != nil && !isOutline {
		s.reads += len(s.head) >> 10
		collection.Require(o.Decode(s.head))
	}
	c.OpenWith(s, nil)
	c.Load(&o, s.node.now, nil)
	switch collection.Require(c.Do(operation)); c.Does() {
	case op.NoEffect:
		return c.Out
	case op.Edits:
		c.Opened().Seal()
		c.Opened().Changes(func(tree, number uint64, page []byte) {
			id := [2]uint64{tree, number}
			before := s.pages[id]
			s.pages[id], s.undo = bytes.Clone(page), append(s.undo, func() { s.pages[id] = before })
		})
	default:
		_, err := c.Apply(&o, s.node.nextDot())
		collection.Require(err)
	}
	s.heads[k] = o.Append(nil)
	return c.Out
}

// newSizedClient returns a client whose keys in testdata/costs.txt have n elements.
func newSizedClient(t *testing.T, n int) *fakeClient {
	c := newFamily(t, 1).fakeClient
	c.node.records = &countedRecords{node: c.node, heads: map[fakeKey][]byte{}, pages: map[[2]uint64][]byte{}}
	c.do("BF.RESERVE", "filter", "0.01", strconv.Itoa(20*n))
	for _, form := range []string{"HSET hash: # #", "SADD set: #", "ZADD zset: # #", "ZADD lex: 0 #", "RPUSH list: #", "GEOADD geo: 1.# 1 #", "BF.MADD filter: #"} {
		head, each, _ := strings.Cut(form, ":")
		call := strings.Fields(head)
		for i := range n {
			call = append(call, strings.Fields(strings.ReplaceAll(each, "#", strconv.Itoa(i+1)))...)
		}
		c.do(call...)
	}
	for i := range n {
		c.do("XADD", "stream", strconv.Itoa(i+1), "f", "v")
	}
	for call := range strings.SplitSeq(fmt.Sprintf(`SET plain %[1]s; SET bits %[1]s; SETBIT bits 0 1; SET number 1; SADD few 1 2; PFADD sketch a;
		HEXPIRE hash 100 FIELDS 1 7; XGROUP CREATE stream g 0; XREADGROUP GROUP g busy COUNT %[2]d STREAMS stream >;
		JSON.SET doc $ {"a":[1],"s":"%[1]s"}; XREADGROUP GROUP g last COUNT 2 STREAMS stream >`, strings.Repeat("x", 64*n), n-5), ";") {
		c.do(strings.Fields(call)...)
	}
	return c
}

// cost returns the records that a call reads, and takes back its effects.
func (c *fakeClient) cost(t *testing.T, call string) int {
	s := c.node.records
	heads, args := maps.Clone(s.heads), strings.Fields(call)
	if i := slices.Index(args, "payload"); i > 0 {
		args[i] = parseReply(t, c.do("DUMP", "few")).text
	}
	s.reads, s.undo = 0, nil
	if reply := c.do(args...); strings.HasPrefix(reply, "-") {
		t.Errorf("%s: %s", call, reply)
	}
	for _, undo := range slices.Backward(s.undo) {
		undo()
	}
	s.heads = heads
	return s.reads
}

// TestCostsAreAsDocumented runs every command on keys at two sizes. Only one whose complexity in the manual names
// the size of the value may read much more of the larger key.
func TestCostsAreAsDocumented(t *testing.T) {
	need.Long(t)
	const size, factor = 600, 20
	calls, err := os.ReadFile("testdata/costs.txt")
	if err != nil {
		t.Fatal(err)
	}
	small, large := newSizedClient(t, size), newSizedClient(t, size*factor)
	small.cost(t, "XPENDING stream g") // the first call reads all pending entries
	large.cost(t, "XPENDING stream g")
	measured := map[string]bool{}
	for _, call := range strings.FieldsFunc(string(calls), func(r rune) bool { return r == ';' || r == '\n' }) {
		cmd, refusal := small.env.Table.Resolve(nil, bytes.Fields([]byte(call)))
		if cmd == nil {
			t.Fatalf("%s: %s", call, refusal)
		}
		measured[cmd.fullName] = true
		few, many := small.cost(t, call), large.cost(t, call)
		most := 3*few + 8 // the trees are higher
		if cmd.Complexity == "O(1)" {
			most = few + 2 // the roots in the head are longer
		} else if followsSize(cmd.Complexity) {
			most = 2 * factor * few
		}
		if many > most {
			t.Errorf("%s reads %d records, and %d of a key %d times as large; the manual says %s", call, few, many, factor, cmd.Complexity)
		}
	}
	// These wrap a command, or need a cluster, another server, or an argument that only a node can make.
	others := strings.Fields("quorum|call quorum|strict quorum|key watch migrate vclock|fence vclock|set vclock|del object|freq ximport")
	for _, cmd := range small.env.Table.all {
		usesKeys := len(cmd.KeySpecs) > 0 && cmd.KeySpecs[0].Use&KeyNotKey == 0 && !cmd.RunsScript()
		if usesKeys && !measured[cmd.fullName] && !slices.Contains(others, cmd.fullName) {
			t.Errorf("testdata/costs.txt has no call of %s", cmd.fullName)
		}
	}
}

func followsSize(complexity string) bool {
	return slices.ContainsFunc([]string{"of the value", "number of elements", "that are not zero", "up to the last match", "of the group"},
		func(words string) bool { return strings.Contains(complexity, words) })
}
