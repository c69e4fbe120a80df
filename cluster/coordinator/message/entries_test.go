package message

import (
	"bytes"
	"slices"
	"testing"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/rpc/wire"
)

func FuzzTransactionBodies(f *testing.F) {
	ops := map[string]*op.Op{"get": {Name: "get"}}
	f.Add(AppendEntry(nil, wire.Covering, replica.Key{DB: 1, Name: []byte("k")}, []byte("object")))
	f.Add(AppendStep(nil, &op.Step{Op: ops["get"], Key: []byte("k"), Args: [][]byte{{}, {1}}}))
	f.Fuzz(func(t *testing.T, body []byte) {
		r := codec.NewReader(body)
		if flags, key, object := ReadEntry(&r); !r.Failed() {
			again := codec.NewReader(AppendEntry(nil, flags, key, object))
			if f, k, o := ReadEntry(&again); f != flags || k.Token != key.Token || !bytes.Equal(o, object) || again.More() {
				t.Errorf("entry %v %v %q comes back as %v %v %q", flags, key, object, f, k, o)
			}
		}
		r = codec.NewReader(body)
		if s := ReadStep(&r, ops); !r.Failed() {
			again := codec.NewReader(AppendStep(nil, s))
			if got := ReadStep(&again, ops); got.Op != s.Op || !slices.EqualFunc(got.Args, s.Args, bytes.Equal) {
				t.Errorf("step %v comes back as %v", s, got)
			}
		}
	})
}
