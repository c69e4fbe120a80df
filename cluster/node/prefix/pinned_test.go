package prefix

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"kvstore/cluster/internal/work"
	"kvstore/cluster/node/registry"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/tests/pinned"
)

func TestPinned030Entry(t *testing.T) {
	p := pinned.Open(t)
	p.Check("name", []byte(nameOf(0xa1)))
	p.Check("value", []byte(encode(op.StrictKeys{Prefixes: []string{"lock:", ",\x00"}})))
}

func TestPinned050Entry(t *testing.T) {
	pinned.Open(t).Check("all keys", []byte(encode(op.StrictKeys{Prefixes: []string{"lock:"}, All: true})))
}

// Node 1 has strict_only and a prefix. Node 2 greets it, and then starts again from its file alone.
func TestPinned090Exchange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, r := pinned.Open(t), &ring.Ring{Members: []ring.Member{{ID: 1}, {ID: 2}}}
		var (
			first   *Set
			file    []byte
			inForce op.StrictKeys
			asked   int
		)
		ask := func(ctx context.Context, _ ring.NodeID, request []byte) ([]byte, error) {
			answer, err := first.Serve(ctx, 2, request)
			asked++
			p.Check(fmt.Sprint("request ", asked), request)
			p.Check(fmt.Sprint("answer ", asked), answer)
			return answer, err
		}
		open := func(id ring.NodeID, saved []byte, own op.StrictKeys) *Set {
			s, err := Open(registry.Options{
				Self: id, Ring: func() *ring.Ring { return r }, Save: func(b []byte) error { file = slices.Clone(b); return nil },
				Outdated: func() {}, Connected: func(ring.NodeID) bool { return true }, Work: work.NewGroup(nil), OwnFirst: true, Ask: ask,
			}, saved, func(*ring.Ring) op.StrictKeys { return own }, func(keys, _ op.StrictKeys) { inForce = keys })
			if err != nil {
				t.Fatal(err)
			}
			return s
		}
		own := op.StrictKeys{Prefixes: []string{"job:"}}
		first = open(1, nil, op.StrictKeys{Prefixes: []string{"lock:"}, All: true})
		request, finish := open(2, nil, own).Greet(1)
		answer, err := ask(t.Context(), 1, request)
		if err := errors.Join(err, finish(t.Context(), answer)); err != nil {
			t.Fatal(err)
		}
		p.Check("file", file)
		inForce = op.StrictKeys{}
		open(2, file, own)
		if want := (op.StrictKeys{Prefixes: []string{"job:", "lock:"}, All: true}); !inForce.Equal(want) {
			t.Errorf("the file puts %v in force, want %v", inForce, want)
		}
	})
}
