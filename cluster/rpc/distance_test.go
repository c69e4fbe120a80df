package rpc_test

import (
	"sync/atomic"
	"testing"

	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
	"kvstore/cluster/rpc/rpctest"
	"kvstore/cluster/rpc/wire"
)

// bodies counts the bytes of the bodies that arrive.
type bodies struct {
	rpctest.Recorder
	bytes atomic.Int64
}

func (b *bodies) Receive(_ ring.NodeID, m *wire.Message) { b.bytes.Add(int64(len(m.Body))) }

func TestWhoGetsCompressedPackets(t *testing.T) {
	for _, c := range []struct {
		distance, from ring.Distance
		isCompressed   bool
	}{
		{ring.OtherDC, 0, true},
		{ring.OtherRack, 0, false},
		{ring.OtherRack, ring.OtherRack, true},
		{ring.SameRack, ring.OtherRack, false},
	} {
		var got bodies
		one := start(t, 1, new(rpctest.Recorder), func(o *rpc.Options) { o.CompressFrom = c.from })
		two := start(t, 2, &got, nil)
		one.SetPeers([]rpc.Peer{{ID: 2, Addr: two.Addr().String(), Distance: c.distance}})
		two.SetPeers([]rpc.Peer{{ID: 1, Addr: one.Addr().String(), Distance: c.distance}})
		await(t, "both to be up", func() bool { return one.Connected(2) && two.Connected(1) })
		total := 0
		for _, size := range []int{4 << 10, 2 << 20, 4 << 10} { // the writer goroutine compresses the large one
			if err := one.Send(2, rpc.Foreground, &wire.Message{Kind: wire.WriteReply, Body: make([]byte, size)}); err != nil {
				t.Fatal(err)
			}
			one.Flush()
			total += size
		}
		await(t, "all bodies", func() bool { return got.bytes.Load() == int64(total) })
		if sent, _ := one.Traffic(2); sent < uint64(total/10) != c.isCompressed {
			t.Errorf("%+v: %d bytes are sent for %d", c, sent, total)
		}
	}
}
