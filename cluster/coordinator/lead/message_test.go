package lead

import (
	"errors"
	"reflect"
	"testing"

	"kvstore/cluster/coordinator/internal/replicate"
	"kvstore/cluster/owner"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
)

func TestRequests(t *testing.T) {
	t.Parallel()
	q := &owner.Request{Stamp: 7 << 20, Epoch: 1<<48 | 9, Partitions: []ring.Partition{0, 3, 65535}}
	b := appendRequest(nil, q)
	if got, err := decodeRequest(b); err != nil || !reflect.DeepEqual(got, q) {
		t.Errorf("%+v, %v", got, err)
	}
	for _, n := range []int{0, 15, len(b) - 1} {
		if _, err := decodeRequest(b[:n]); !errors.Is(err, call.ErrMalformed) {
			t.Errorf("%d bytes: %v", n, err)
		}
	}
}

func TestUnfinishedObjects(t *testing.T) {
	t.Parallel()
	b := appendUnfinished(nil, replicate.UnfinishedWrite{DB: 3, Key: []byte("k"), Object: []byte("value")})
	o, rest, err := decodeUnfinished(append(b, 7))
	if err != nil || o.DB != 3 || string(o.Key) != "k" || string(o.Object) != "value" || string(rest) != "\x07" {
		t.Errorf("%+v, then %x, %v", o, rest, err)
	}
	for _, broken := range []string{"\x00", "\x00\x05k", "\x00\x01k\x09v", "\x00\x01k\x00"} {
		if _, _, err := decodeUnfinished([]byte(broken)); !errors.Is(err, call.ErrMalformed) {
			t.Errorf("%q: %v", broken, err)
		}
	}
}
