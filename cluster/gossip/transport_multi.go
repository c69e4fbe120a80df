package gossip

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// multiTransport combines several transports, each with its own address, into one. Memberlist can
// listen on several addresses itself, but sends all packets from the first, which cannot reach the
// other address family.
type multiTransport struct {
	*memberlist.NetTransport // the first
	bound                    []*net.UDPAddr
	all                      []*memberlist.NetTransport
	packets                  chan *memberlist.Packet // never closed
	streams                  chan net.Conn           // never closed
	ctx                      context.Context         // ends with Shutdown
	cancel                   context.CancelFunc
	wg                       sync.WaitGroup
}

func newMultiTransport(bound []*net.UDPAddr, all []*memberlist.NetTransport) *multiTransport {
	j := &multiTransport{NetTransport: all[0], bound: bound, all: all, packets: make(chan *memberlist.Packet), streams: make(chan net.Conn)}
	j.ctx, j.cancel = context.WithCancel(context.Background())
	for _, t := range all {
		j.wg.Go(func() { pass(j.ctx, t.PacketCh(), j.packets) })
		j.wg.Go(func() { pass(j.ctx, t.StreamCh(), j.streams) })
	}
	return j
}

// pass forwards values from one channel to another until ctx ends.
func pass[T any](ctx context.Context, from <-chan T, to chan<- T) {
	for {
		select {
		case v := <-from:
			select {
			case to <- v:
			case <-ctx.Done():
				return
			}
		case <-ctx.Done():
			return
		}
	}
}

// PacketCh implements memberlist.Transport.
func (j *multiTransport) PacketCh() <-chan *memberlist.Packet { return j.packets }

// StreamCh implements memberlist.Transport.
func (j *multiTransport) StreamCh() <-chan net.Conn { return j.streams }

// WriteTo implements memberlist.Transport: it sends a packet from the first address of the target's
// family.
func (j *multiTransport) WriteTo(b []byte, addr string) (time.Time, error) {
	return j.WriteToAddress(b, memberlist.Address{Addr: addr})
}

// WriteToAddress implements memberlist.NodeAwareTransport.
func (j *multiTransport) WriteToAddress(b []byte, to memberlist.Address) (time.Time, error) {
	at, err := net.ResolveUDPAddr("udp", to.Addr)
	if err != nil {
		return time.Time{}, err
	}
	from := j.all[0]
	for i, own := range j.bound {
		if (own.IP.To4() == nil) == (at.IP.To4() == nil) {
			from = j.all[i]
			break
		}
	}
	return from.WriteToAddress(b, to)
}

// Shutdown implements memberlist.Transport. Each transport ends once its last packet and stream are
// accepted.
func (j *multiTransport) Shutdown() error {
	var errs []error
	for _, t := range j.all {
		errs = append(errs, t.Shutdown())
	}
	j.cancel()
	j.wg.Wait()
	return errors.Join(errs...)
}
