package journal

import (
	"reflect"
	"testing"

	"kvstore/cluster/ring"
	"kvstore/tests/pinned"
)

func TestPinned020Journal(t *testing.T) {
	p := pinned.Open(t)
	e := Entry{Run: Run{ID: ID{Node: 1, Number: 2}, Partitions: []ring.Partition{3, 4}}, Made: 5, Keys: []ring.Token{6, 7}, Effects: []byte("effects")}
	b := e.Append(e.Append(nil))
	p.Check("two entries", b)
	if got, err := Decode(b); err != nil || !reflect.DeepEqual(got, []Entry{e, e}) {
		t.Errorf("the journal is read as %+v, %v", got, err)
	}
	p.Check("methods", []byte{byte(Ask), byte(Apply), byte(Drop)})
}

func TestPinned0100Names(t *testing.T) {
	p, r := pinned.Open(t), &ring.Ring{Q: 32}
	p.Check("journal", Name(r, 5))
	p.Check("overflow record", OverflowName(r, 5))
}
