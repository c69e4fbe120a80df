package member

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/gossip"
	"kvstore/cluster/internal/work"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
	"kvstore/cluster/rpc/call"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/jobs"
)

// ringSource answers calls with a ring, once it has one.
type ringSource struct {
	call.Transport
	ring atomic.Pointer[ring.Ring]
}

func (s *ringSource) Call(context.Context, string, *wire.Message) (*wire.Message, error) {
	if r := s.ring.Load(); r != nil {
		return &wire.Message{Kind: wire.ControlReply, Body: r.Encode()}, nil
	}
	return nil, rpc.ErrUnreachable
}

func TestFailingFetchIsReported(t *testing.T) {
	newer := openAlone(t).View.Load()
	synctest.Test(t, func(t *testing.T) {
		s, source := &shared{ring: NewView(), work: work.NewGroup(func() {})}, new(ringSource)
		defer s.work.Wait()
		defer s.work.Cancel()
		s.calls = call.New(call.Options{Clock: hlc.New(hlc.Options{}), Ring: s.ring.Load})
		s.calls.SetTransport(source)
		f := newFetcher(&fetcher{shared: s, adopt: func(*ring.Ring) error { return nil }})
		f.heard.Store(&gossip.Meta{Name: "other"})
		f.notify()
		s.work.Go(func() { f.run(nil) })
		if time.Sleep(jobs.Patience + fetchAgain); len(s.work.Jobs.Failing()) != 1 {
			t.Errorf("these jobs fail: %v", s.work.Jobs.Failing())
		}
		source.ring.Store(newer)
		if time.Sleep(2 * fetchAgain); len(s.work.Jobs.Failing()) > 0 {
			t.Errorf("after a fetch, these jobs fail: %v", s.work.Jobs.Failing())
		}
	})
}
