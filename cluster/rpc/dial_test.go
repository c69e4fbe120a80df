package rpc_test

import (
	"net"
	"testing"
	"time"

	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
	"kvstore/cluster/rpc/rpctest"
)

// DialFailed is called for a peer that does not answer, with the start of the attempt. It is not
// called for a running peer that refuses or is refused.
func TestDialFailed(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	nobody := l.Addr().String()
	type failure struct {
		id    ring.NodeID
		began time.Time
	}
	failed := make(chan failure, 100)
	var displaced [2]chan struct{} // by refusing and refused: closed when the peer was dialed again
	for i := range displaced {
		displaced[i] = make(chan struct{}, 100)
	}
	refusing := start(t, 2, &rpctest.Recorder{}, func(o *rpc.Options) {
		o.Admit = func(ring.NodeID, rpc.Life, ring.Epoch) error { displaced[0] <- struct{}{}; return rpc.ErrHeld }
	})
	refused := start(t, 3, &rpctest.Recorder{}, nil)
	began := time.Now()
	dialer := start(t, 1, &rpctest.Recorder{}, func(o *rpc.Options) {
		o.BackoffMax = 20 * time.Millisecond
		o.DialFailed = func(id ring.NodeID, at time.Time) { failed <- failure{id, at} }
		o.Admit = func(id ring.NodeID, _ rpc.Life, _ ring.Epoch) error {
			if id != 3 {
				return nil
			}
			displaced[1] <- struct{}{}
			return rpc.ErrHeld
		}
	})
	if err := l.Close(); err != nil { // only now, so that no transport has got its port
		t.Fatal(err)
	}
	dialer.SetPeers([]rpc.Peer{{ID: 2, Addr: refusing.Addr().String()}, {ID: 3, Addr: refused.Addr().String()}, {ID: 4, Addr: nobody}})
	for range 6 { // both classes, several times
		<-displaced[0]
		<-displaced[1]
	}
	for range 3 {
		f := <-failed
		if f.id != 4 || f.began.Before(began) || f.began.After(time.Now()) {
			t.Errorf("node %v did not answer at %v, after %v", f.id, f.began, began)
		}
		began = f.began
	}
	for len(failed) > 0 {
		if f := <-failed; f.id != 4 {
			t.Errorf("node %v did answer", f.id)
		}
	}
}
