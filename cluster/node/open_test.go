package node

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"
	"go.uber.org/goleak"

	"kvstore/cluster/op"
	"kvstore/cluster/rpc"
	"kvstore/cluster/rpc/call"
	"kvstore/cluster/rpc/wire"
	"kvstore/storage"
	"kvstore/storage/vfs"
)

func aloneOptions(fs vfs.FS) Options {
	return Options{
		Dir: "data", Storage: storage.Options{FS: fs, Logger: zerolog.Nop()}, Name: "alone",
		Gossip: "127.0.0.1:0", RPC: "127.0.0.1:0", Client: "127.0.0.1:1", Partitions: 16,
		Testing: Testing{BootID: "boot"}, Ops: map[string]*op.Op{}, Logger: zerolog.Nop(),
	}
}

// Messages that arrive before the transport is made wait for it.
func TestMessagesDuringTheStartWait(t *testing.T) {
	t.Parallel()
	received := make(chan struct{})
	o := aloneOptions(vfs.NewMem())
	o.Testing.Transport = func(h rpc.Handler, o rpc.Options) (Transport, error) {
		go func() {
			defer close(received)
			h.Receive(1<<63+1, &wire.Message{Kind: wire.Control, ID: 1, Method: uint8(call.Ring)})
		}()
		select {
		case <-received:
			t.Error("served without a transport to answer by")
		case <-time.After(50 * time.Millisecond):
		}
		return rpc.New(o)
	}
	n, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	<-received
	if err := n.Shutdown(context.Background()); err != nil {
		t.Error(err)
	}
}

// An Open that fails leaves nothing behind, however far it got. The test is not parallel,
// because it counts goroutines.
func TestAFailedOpenEndsWhatItBegan(t *testing.T) {
	before := goleak.IgnoreCurrent()
	n := newNode(aloneOptions(vfs.NewMem()))
	if err := n.open(); err != nil {
		t.Fatal(err)
	}
	if err := n.abandon(); err != nil {
		t.Error(err)
	}
	goleak.VerifyNone(t, before)

	o := aloneOptions(vfs.NewMem())
	o.RPC = "127.0.0.1:99999"
	if _, err := Open(o); err == nil || !strings.Contains(err.Error(), "99999") {
		t.Errorf("a port that does not exist: %v", err)
	}
	goleak.VerifyNone(t, before)
}

func TestDoKeepsToItsContext(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	for _, c := range []struct{ own, ctx, want time.Duration }{
		{time.Minute, time.Second, time.Second},
		{time.Second, time.Minute, time.Second},
		{0, time.Hour, time.Second}, // the write timeout as it comes
		{0, 900 * time.Millisecond, 900 * time.Millisecond},
	} {
		var r *op.Request
		seen := time.Duration(0)
		r = &op.Request{
			Op:  &op.Op{Name: "look", Write: true, Run: func(*op.Call) { seen = r.Levels.Timeout }},
			Key: []byte("k"), Levels: op.Levels{Timeout: c.own},
		}
		var began time.Time
		err := op.ErrTimeout
		for isLate(err) && time.Since(began) >= c.want { // its time was over before it was run
			began = time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), c.ctx)
			err = n.Requests.Do(ctx, r)
			cancel()
		}
		if err != nil || seen > c.want || seen < c.want-time.Since(began) || r.Levels.Timeout != c.own {
			t.Errorf("%+v: ran with %v, then has %v, %v", c, seen, r.Levels.Timeout, err)
		}
	}
	ctx, cancel := context.WithDeadline(t.Context(), time.Unix(1, 0))
	defer cancel()
	ran := false
	r := &op.Request{Op: &op.Op{Name: "look", Write: true, Run: func(*op.Call) { ran = true }}, Key: []byte("k")}
	if err := n.Requests.Do(ctx, r); err != op.ErrTimeout || ran {
		t.Errorf("its time was over: ran %v, %v", ran, err)
	}
}

// Every method that other nodes may call has a handler.
func TestAllCallsAreServed(t *testing.T) {
	t.Parallel()
	n := openAlone(t)
	retired := []call.Method{2, 3, 4, 7, 12}
	for m := call.Join; m <= call.Count; m++ {
		_, err := n.serve(m, nil)
		if unknown := err != nil && strings.HasPrefix(err.Error(), "unknown service"); unknown != slices.Contains(retired, m) {
			t.Errorf("method %d: %v", m, err)
		}
	}
}
