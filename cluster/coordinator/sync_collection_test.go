package coordinator

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"kvstore/cluster/op"
	"kvstore/cluster/rpc/wire"
)

// withHash adds operations on a hash. "fill" makes it large.
func withHash(o *Options) {
	o.Ops["fill"] = &op.Op{Name: "fill", Write: true, Depends: op.Never, Run: func(c *op.Call) {
		hash := c.Replace(op.Hash)
		for i := range 100 {
			hash.Put(fmt.Append(nil, i), []byte(strings.Repeat("v", 100)))
		}
	}}
	o.Ops["hset"] = &op.Op{Name: "hset", Write: true, Depends: op.Never, Run: func(c *op.Call) { c.Collection(op.Hash).Put(c.Args[2], c.Args[2]) }}
	o.Ops["hmget"] = &op.Op{Name: "hmget", Run: func(c *op.Call) {
		for _, field := range c.Args[2:] {
			value, _ := c.Collection(op.Hash).Get(field)
			c.Out = append(c.Out, value...)
		}
	}}
}

func TestElementsAreReadBySync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sc := newSyncCluster(newTestCluster(t, 3, withHash))
		sc.expect(sc.p.submit("fill", "k"), "")
		sc.expect(sc.x.submit("hset", "k", "a"), "")
		for _, n := range sc.nodes {
			r := n.submit("hmget", "k", "a")
			n.SendSyncs()
			sc.expect(r, "a")
			sc.counts(n, 1, 0)
		}

		// Two event loops write while the answer leaves, and only the second write is ahead of it.
		r := sc.a.submit("hmget", "k", "b", "c")
		sc.a.SendSyncs()
		sc.deliver(sc.a, sc.p, wire.Sync)
		sc.p.submit("hset", "k", "b")
		first, _ := sc.take(sc.p, sc.a, wire.Replicate)
		sc.p.submit("hset", "k", "c")
		sc.deliver(sc.p, sc.a, wire.Replicate)
		if sc.deliver(sc.p, sc.a, wire.SyncReply); r.finished() {
			t.Errorf("the read has returned %q, which the hash never held", r.Out)
		}
		sc.handle(first)
		sc.counts(sc.a, 1, 1)
	})
}

func TestTransactionsPassTheBarrier(t *testing.T) {
	syncTest(t, func(t *testing.T, sc *syncCluster) {
		sc.p.SetPrograms(testPrograms{ops: sc.p.node.Options.Ops})
		release := sc.holdWrite(func() {
			r := &clientRequest{done: make(chan struct{})}
			r.Op, r.Done, r.Key, r.Args = op.Transaction, r, []byte("k"), [][]byte{[]byte("set k new")}
			sc.p.Submit(&r.Request)
		})
		r := sc.a.get()
		if sc.deliverAll(); r.finished() {
			t.Errorf("the read has returned %q while only p has the write", r.Out)
		}
		release()
		sc.expect(r, "new")
		sc.counts(sc.a, 1, 0)
	})
}
