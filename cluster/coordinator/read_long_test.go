package coordinator

import (
	"bytes"
	"testing"
	"testing/synctest"

	"kvstore/cluster/op"
	"kvstore/cluster/types/collection"
)

// A reply that is too long for an event loop is begun there once, and given up after a few pages.
func TestLongReplyIsReadOnce(t *testing.T) {
	const items, size, few = 600, 1 << 10, 20
	for _, nodes := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			formatted, item := 0, bytes.Repeat([]byte("x"), size)
			push := &op.Op{Name: "push", Write: true, Run: func(c *op.Call) {
				for range items {
					c.Collection(op.List).Push(false, item)
				}
			}}
			all := &op.Op{Name: "all", Run: func(c *op.Call) {
				c.Emit(0, c.Collection(op.List).Len(), false, func(out []byte, e collection.Element) []byte {
					formatted++
					return append(out, e.Value...)
				})
			}}
			tc := newTestCluster(t, nodes, func(o *Options) { o.Ops["push"], o.Ops["all"] = push, all })
			n := tc.preferenceList("k")[0]
			tc.deliverUntil(n.submit("push", "k"))
			tc.deliverAll()
			r := &clientRequest{done: make(chan struct{})}
			r.Op, r.Key, r.Done, r.Paged = all, []byte("k"), r, true
			n.Submit(&r.Request)
			tc.deliverUntil(r)
			reply, err := r.Out, r.Err
			for last := r.More == nil; !last && err == nil; {
				var page []byte
				page, last, err = r.More.Next(t.Context())
				reply = append(reply, page...)
			}
			if err != nil || !bytes.Equal(reply, bytes.Repeat(item, items)) {
				t.Fatalf("%d nodes: %d bytes, %v", nodes, len(reply), err)
			}
			if formatted > items+few {
				t.Errorf("%d nodes have read %d items for a reply of %d", nodes, formatted, items)
			}
		})
	}
}
