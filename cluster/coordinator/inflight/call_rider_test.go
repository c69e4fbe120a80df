package inflight

import (
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/rpc/wire"
)

// The call waits for request 2, which has three writes.
func TestCallNeedsTheRidersOfAllWrites(t *testing.T) {
	type write struct {
		request byte
		index   int
	}
	for _, c := range []struct {
		name     string
		stored   []write
		answered bool
	}{
		{"all", []write{{2, 2}, {2, 0}, {2, 1}}, true},
		{"one is missing", []write{{2, 0}, {2, 1}}, false},
		{"one comes twice", []write{{2, 0}, {2, 1}, {2, 1}}, false},
		{"one is of the request before", []write{{1, 2}, {2, 0}, {2, 1}}, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			p, call := new(Table), new(Call)
			call.Open(p, 7, func(m *wire.Message) (uint64, []byte, error) { return uint64(m.Body[0]), m.Body[1:], nil })
			defer call.Close()
			for _, w := range c.stored {
				id := call.Expect(uint64(w.request))
				list := codec.NewReader(Rider{Node: 1, Call: id, Answer: []byte{w.request, 'y'}}.For(w.index, 3).Append(nil))
				p.Find(list.Uvarint()).(*Call).TakeRider(list.Bytes())
			}
			if body, err := call.Await(time.Second, func() time.Duration { return 0 }); (string(body) == "y") != c.answered {
				t.Errorf("%s: %q, %v", c.name, body, err)
			}
		})
	}
}
