package rpc

import (
	"time"

	"kvstore/cluster/rpc/wire"
)

const (
	// largePacket is the size above which a separate goroutine handles a packet. Copying its data
	// on the event loop would delay all other connections. Such a packet contains a single message.
	largePacket = wire.PacketTarget
	// maxLargeHandlers bounds these goroutines. Above the bound the loops handle large packets
	// themselves, which slows down their reads.
	maxLargeHandlers = 8
	// stillArriving is how long an incomplete packet counts as arriving after its last data.
	stillArriving = 250 * time.Millisecond
)

// receiveLarge starts a goroutine that handles a large packet with one message, so that later
// messages of the connection may overtake it. It returns false if the caller must handle the
// packet.
func (t *Transport) receiveLarge(in *inbound, packet []byte) bool {
	select {
	case t.largeHandlers <- struct{}{}:
	default:
		return false
	}
	packet = in.reader.Own(packet)
	t.wg.Go(func() {
		defer func() { <-t.largeHandlers }()
		var m wire.Message
		if _, err := m.Decode(packet); err != nil {
			t.log.Warn().Stringer("peer", in.id).Err(err).Msg("connection of peer ended")
			in.close()
			return
		}
		m.Lasting = true
		t.o.Handler.Receive(in.id, &m)
		t.o.Handler.EndBatch()
	})
	return true
}

// notePartial records whether a large packet is arriving.
func (in *inbound) notePartial() {
	at := int64(0)
	if in.reader.Partial() > largePacket {
		at = monotonic()
	}
	if at != 0 || in.arriving.Load() != 0 {
		in.arriving.Store(at)
	}
}

func (in *inbound) isArriving() bool {
	at := in.arriving.Load()
	return at != 0 && time.Duration(monotonic()-at) < stillArriving
}
