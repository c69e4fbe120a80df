package replog

import (
	"bytes"
	"encoding/hex"
	"reflect"
	"testing"

	"kvstore/cluster/raft"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
)

func encode(m *raft.Message) []byte {
	b := appendHead(nil, m)
	for _, e := range m.Entries {
		b = append(b, e.Data...)
	}
	return b
}

func at(term vclock.Term, index raft.Index) raft.Position {
	return raft.Position{Term: term, Index: index}
}

// example is the message in the comment of the layout.
var example = raft.Message{
	Type: raft.MsgAppend, Term: 2, Last: at(2, 8), Commit: at(2, 6), Stored: 7, Everywhere: 5, Round: 3,
	Suffix: raft.Suffix{Prev: at(2, 7), Entries: []raft.Entry{{Position: at(2, 8), Data: []byte("\x01abc")}}},
}

var members = raft.Memberships{{Index: 1, Epoch: 2, Partitions: 256, Members: []ring.NodeID{1 << 60}}}

// complete has every field.
var complete = raft.Message{
	Type: raft.MsgFetchReply, Term: 300, Last: at(4, 1<<40), Commit: at(3, 9), Stored: 10, Everywhere: 8, Whole: 6, Round: 11, Attempt: 12,
	WantsReply: true, Standing: raft.Votes,
	Suffix: raft.Suffix{Prev: at(2, 7), IsJump: true, Terms: raft.Terms{at(1, 1), at(2, 5)}, Horizon: 1 << 50, Memberships: members, Entries: []raft.Entry{
		{Position: at(3, 8), Data: []byte{}},
		{Position: at(3, 9), Data: (&runEntry{signatures: []byte("signatures"), payload: []byte("payload")}).append(nil)},
	}},
}

func TestLayoutOfAMessage(t *testing.T) {
	if got, want := hex.EncodeToString(encode(&example)), "010000"+"02"+"020702080206"+"070500"+"030000"+"0000"+"010204"+"01616263"; got != want {
		t.Errorf("the example is %s, want %s", got, want)
	}
	var got raft.Message
	b := encode(&complete)
	if err := decode(&got, b); err != nil || !reflect.DeepEqual(got, complete) {
		t.Errorf("got %+v and %v, want %+v", got, err, complete)
	}
	for n := range b {
		if decode(&got, b[:n]) == nil {
			t.Errorf("the first %d bytes decode", n)
		}
	}
}

func FuzzMessage(f *testing.F) {
	f.Add(encode(&example))
	f.Add(encode(&complete))
	f.Fuzz(func(t *testing.T, b []byte) {
		var m, again raft.Message
		if decode(&m, b) != nil {
			return
		}
		if err := decode(&again, encode(&m)); err != nil || !reflect.DeepEqual(m, again) {
			t.Errorf("%+v comes back as %+v, with %v", m, again, err)
		}
	})
}

// A whole message is exactly its fragments, whatever they claim.
func FuzzFragments(f *testing.F) {
	f.Add([]byte("\x01\x06\x00abc"), []byte("\x01\x06\x03def"))
	f.Add([]byte("\x01\x06\x00abc"), []byte("\x02\x06\x03def"))
	f.Fuzz(func(t *testing.T, first, second []byte) {
		if len(first) > 4<<10 || len(second) > 4<<10 {
			return
		}
		var m incoming
		for _, body := range [][]byte{first, second} {
			before := bytes.Clone(m.arrived)
			fragment, err := parseFragment(body)
			if err != nil || fragment.size > 1<<20 {
				continue
			}
			if whole := m.add(fragment); whole != nil {
				want := append(before[:fragment.offset], fragment.bytes...)
				if !bytes.Equal(whole, want) || uint64(len(whole)) != fragment.size {
					t.Errorf("got %q, want %q of %d bytes", whole, want, fragment.size)
				}
			}
		}
	})
}

func FuzzRecord(f *testing.F) {
	f.Add((&record{raft.State{Term: 3, Standing: raft.Votes, Terms: complete.Terms, Hole: 4, Repaired: 5, Horizon: 6}, 9, 7, true, 8}).append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := parseRecord(b)
		if err != nil {
			return
		}
		if again, err := parseRecord(r.append(nil)); err != nil || !reflect.DeepEqual(r, again) {
			t.Errorf("%+v comes back as %+v, with %v", r, again, err)
		}
	})
}

func TestLayoutOfTheState(t *testing.T) {
	want := record{raft.State{Term: 3, Standing: raft.Votes, Terms: complete.Terms, Memberships: members, Hole: 4, Repaired: 5, Horizon: 6}, 9, 7, true, 8}
	b := want.append(nil)
	if got, err := parseRecord(b); err != nil || !reflect.DeepEqual(got, want) || hex.EncodeToString(b) != "0000000000000009"+"0000000000000007"+"010002"+"0803040506"+"0201010205"+"0101028002011000000000000000" {
		t.Errorf("%x comes back as %+v, with %v", b, got, err)
	}
}
