package retry

import (
	"context"
	"encoding/binary"
	"math/bits"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/liveness"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock/hlc"
)

// A request for links is a token and a time, 8 bytes each, big endian. The answer is that of lineage.Log.Find.

// links returns the links of a key after a time, from all replicas in the scope of a level that answer.
func (c *Coordinator) links(t ring.Token, l op.Level, after hlc.Timestamp) []byte {
	v := c.node.View()
	partition := v.Ring.PartitionOf(t)
	ctx, cancel := c.within(liveness.QuietAfter + 2*v.RoundTripAt(l))
	defer cancel()
	request := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, uint64(t)), uint64(after))
	answers, asked := make(chan []byte), 0
	usable, _ := v.Reachable(partition)
	for set := usable & v.Placements[partition].Scope(l); set != 0; set &= set - 1 {
		if p := v.PeerAt(partition, bits.TrailingZeros64(set)); p.ID != v.Self && c.node.Contact(p) != liveness.Lost {
			asked++
			go func() {
				links, _ := c.node.Options.Lineage.AskLinks(ctx, p.ID, request) // another replica may have them
				answers <- links
			}()
		}
	}
	all := c.node.Links.Find(t, after)
	for range asked {
		all = append(all, <-answers...)
	}
	return all
}

// ServeLinks answers another node's request for links.
func (c *Coordinator) ServeLinks(_ context.Context, _ ring.NodeID, request []byte) ([]byte, error) {
	r := codec.NewReader(request)
	t, after := ring.Token(r.Uint64()), hlc.Timestamp(r.Uint64())
	if r.Failed() {
		return nil, wire.ErrMalformed
	}
	return c.node.Links.Find(t, after), nil
}
