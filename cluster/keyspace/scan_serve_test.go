package keyspace

import (
	"bytes"
	"encoding/binary"
	"errors"
	"reflect"
	"testing"

	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
	"kvstore/cluster/vclock"
)

func TestScanRequest(t *testing.T) {
	q := scanRequest{db: 3, lo: 7, hi: ring.TokenEnd, limit: 10}
	b := q.append(nil)
	for _, q := range []scanRequest{q, {hi: 9, limit: 1, selects: matchingKeys, pattern: []byte("a*")}} {
		if got, err := decodeScan(q.append(nil)); err != nil || !reflect.DeepEqual(got, q) {
			t.Errorf("%+v, %v", got, err)
		}
	}
	for name, broken := range map[string][]byte{
		"short": b[1:], "an unknown selection": scanRequest{limit: 1, selects: matchingKeys + 1}.append(nil),
		"beyond the last token": scanRequest{hi: ring.TokenEnd + 1, limit: 1}.append(nil),
		"no limit":              scanRequest{}.append(nil), "a limit that is too high": scanRequest{limit: maxPage + 1}.append(nil),
	} {
		if _, err := decodeScan(broken); !errors.Is(err, call.ErrMalformed) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// A list of keys that is decoded is encoded as it was, and no bytes make the decoder panic.
func FuzzDecodeFound(f *testing.F) {
	keys := appendFound([]byte{1}, 5, vclock.Dot{Node: 1, Time: 2}, vclock.TypeString, []byte("name"))
	f.Add(appendFound(keys, 6, vclock.Dot{Node: 3, Time: 4}, vclock.TypeNone, nil))
	f.Add([]byte{0})
	f.Add([]byte{1})
	f.Add([]byte{flagUnmatched | flagDoubtful, 0, 0, 1, 2})
	f.Fuzz(func(t *testing.T, b []byte) {
		l, err := decodeFound(b, 0)
		if err != nil {
			return
		}
		out := []byte{0}
		if l.more {
			out[0] = flagMore
		}
		if l.doubtful {
			out[0] |= flagDoubtful
		}
		if l.unmatched > 0 {
			out = binary.BigEndian.AppendUint32([]byte{out[0] | flagUnmatched}, uint32(l.unmatched))
		}
		for _, k := range l.items {
			out = appendFound(out, k.token, k.dot, k.shown, k.name)
		}
		again, err := decodeFound(out, 0)
		if err != nil || !reflect.DeepEqual(again, l) || len(out) > len(b) && !bytes.HasPrefix(b, out) {
			t.Errorf("%x became %x, %v", b, out, err)
		}
	})
}

// Ranges of slots are cut where partitions end.
func TestPieces(t *testing.T) {
	r, _, err := ring.Build(nil, []ring.Member{{ID: 1, Name: "n1", Weight: 1}}, ring.Options{ClusterID: 1, ClusterName: "c", Partitions: 4, N: 1})
	if err != nil {
		t.Fatal(err)
	}
	got := piecesOf(r, []ring.SlotRange{{First: 10, Last: 4100}, {First: 16383, Last: 16383}})
	want := []ring.SlotRange{{First: 10, Last: 4095}, {First: 4096, Last: 4100}, {First: 16383, Last: 16383}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}
