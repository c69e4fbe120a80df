package command

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
	"kvstore/server/acl"
	"kvstore/tests/pinned"
)

// Nodes send operations by name, and transactions as programs.
func TestPinnedPrograms(t *testing.T) {
	p := pinned.Open(t)
	var names []string
	for _, op := range NewTable().Ops() {
		names = append(names, op.Name)
	}
	slices.Sort(names)
	for name := range strings.FieldsSeq(string(pinned.File(t, "operations.txt", func() []byte { return []byte(strings.Join(names, "\n") + "\n") }))) {
		if !slices.Contains(names, name) {
			t.Errorf("the operation %s is gone", name)
		}
	}
	f := newFamily(t, 1)
	f.session.DB, f.session.Proto, f.session.ID = 1, 3, 5
	f.session.Account = acl.Fixed(&acl.User{Rights: "~* +get"})
	p.Check("header", AppendHeader(nil, f.session))
	p.Check("calls", callList(nil).add(1, []byte("set"), []byte("key"), nil))
	p.Check("trailer", new(Tx).appendTrailer([]byte("+OK\r\n")))
}

// One node makes the mark of a watched key, and another one may compare it. Older nodes skip the fields that
// follow the time.
func TestPinned020Marks(t *testing.T) {
	p, o := pinned.Open(t), new(vclock.Object)
	if _, err := o.Update(vclock.Dot{Node: 1, Time: 2}, nil, vclock.Sibling{Kind: vclock.String, Value: []byte("v")}); err != nil {
		t.Fatal(err)
	}
	c := &op.Call{Args: markOfWatch}
	if err := op.RunOn(opMark, c, o, 1e12, nil); err != nil {
		t.Fatal(err)
	}
	p.Check("watch", shortMark(c.Out))
}

func TestPinned020Packed(t *testing.T) {
	p, field := pinned.Open(t), collection.Element{Name: []byte("field"), Value: []byte("value"), Deadline: 2e12}
	p.Check("field", packed{byte(op.Hash)}.add(field))
	p.Check("field with a deadline", packed{byte(op.Hash) | packedDeadlines}.add(field))
	p.Check("chunk", packed{byte(op.Chunks)}.add(collection.NewChunk(2048, []byte("bits"))))
}

func TestPinned030Programs(t *testing.T) {
	p, f := pinned.Open(t), newFamily(t, 1)
	f.session.DB, f.session.Proto, f.session.ID = 1, 3, 5
	f.session.Account = acl.Fixed(&acl.User{Rights: "~* +get"})
	header := AppendHeader(nil, f.session)
	MarkMonitored(header)
	var s Series
	s.Add(0, [][]byte{[]byte("eval"), []byte("return 1"), []byte("0")})
	for i, name := range []string{"monitored header", "word of a series", "calls of a series"} {
		p.Check(name, s.AppendProgram(nil, header, 0, 1)[i])
	}
	p.Check("kind of a monitored call", []byte{monitoredCall})
	o, c := new(vclock.Object), &op.Call{}
	if _, err := o.Update(vclock.Dot{Node: 1, Time: 2}, nil, vclock.Sibling{Kind: vclock.String, Value: []byte("v"), Deadline: 2e12}); err != nil {
		t.Fatal(err)
	}
	if err := op.RunOn(opMigrateFetch, c, o, 1e12, nil); err != nil {
		t.Fatal(err)
	}
	p.Check("key to migrate", c.Out)
}

func TestPinned040Operations(t *testing.T) {
	p, o := pinned.Open(t), new(vclock.Object)
	run := func(read *op.Op, args ...[]byte) []byte {
		c := &op.Call{Args: args}
		if err := op.RunOn(read, c, o, 1e12, nil); err != nil {
			t.Fatal(err)
		}
		return c.Out
	}
	missing := run(opMark, markOfWatch...)
	if _, err := o.Update(vclock.Dot{Node: 1, Time: 2}, nil, vclock.Sibling{Kind: vclock.String, Value: []byte("v")}); err != nil {
		t.Fatal(err)
	}
	p.Check("verdict, changed", run(opMark, wordOfExec, missing))
	p.Check("verdict, unchanged", run(opMark, wordOfExec, run(opMark, markOfWatch...)))
}

func TestPinned050Operations(t *testing.T) {
	p, o := pinned.Open(t), new(vclock.Object)
	checkMark := func(name string) {
		c := &op.Call{Args: markOfWatch}
		if err := op.RunOn(opMark, c, o, 1e12, nil); err != nil {
			t.Fatal(err)
		}
		p.Check("mark, "+name, c.Out)
	}
	checkMark("missing")
	for _, s := range []vclock.Sibling{{Kind: vclock.Counter, Delta: 5}, {Kind: vclock.String, Value: []byte("v")}, {Kind: vclock.Tombstone}} {
		o = new(vclock.Object)
		if _, err := o.Update(vclock.Dot{Node: 1, Time: 2}, nil, s); err != nil {
			t.Fatal(err)
		}
		checkMark(fmt.Sprintf("kind %d", s.Kind))
	}
	var s Series
	s.Add(0, [][]byte{[]byte("set"), []byte("key"), []byte("v")})
	s.Add(0, [][]byte{[]byte("get"), []byte("key")})
	p.Check("commands of a series", s.AppendProgram(nil, nil, 0, 2)[2])
	first, rest := CutOutput([]byte("\x02\x00\x00\x00abc"))
	p.Check("output of a series", fmt.Appendf(nil, "%s %s", first, rest))
}

func TestPinned060Outputs(t *testing.T) {
	p := pinned.Open(t)
	p.Check("run time", callList(nil).addRunTime(2, 300*time.Microsecond))
	index, isMisfit := Misfit([]byte{1, 2})
	p.Check("misfit", fmt.Append(nil, index, isMisfit))
}

func TestPinned080Previews(t *testing.T) {
	pinned.Open(t).Check("previews", Previews(nil).Add(op.Preview{Version: 0x0102030405060708}).Add(op.Preview{}))
}
