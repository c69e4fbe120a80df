package merkle

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/ring"
)

// The rate of repair halves with every failure and while clients need the node. It never falls
// below a minimum, and recovers soon.
func TestPacerAdapts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		busy := false
		const full = 64 << 20
		p := newPacer(full, func() bool { return busy })
		step := func() float64 {
			time.Sleep(paceEvery)
			if !p.take(t.Context(), 1) {
				t.Fatal("it was stopped")
			}
			return p.rate
		}
		if got := step(); got != full {
			t.Fatalf("it begins with %v", got)
		}
		busy = true
		for want := full / 2.0; want > full/slowest/4; want /= 2 {
			if got := step(); got != max(want, full/slowest) {
				t.Errorf("busy: %v, want %v", got, max(want, full/slowest))
			}
		}
		busy = false
		for range 16 {
			step()
		}
		if p.rate != full {
			t.Errorf("afterwards: %v", p.rate)
		}
		p.failed()
		p.failed()
		if p.rate != full/4 {
			t.Errorf("after two failures: %v", p.rate)
		}
		began := time.Now()
		p.take(t.Context(), full)
		if took := time.Since(began); took < 3*time.Second {
			t.Errorf("a second's work at a quarter of the pace took %v", took)
		}
	})
}

// answering is a peer that echoes requests, or fails.
type answering struct {
	Peers
	err error
}

func (a *answering) Ask(_ context.Context, _ ring.NodeID, body []byte) ([]byte, error) {
	return body, a.err
}

// Requests and answers count towards the rate. A failure halves the rate, unless it is a refusal
// because of clock skew.
func TestRequestsArePaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const full = 64 << 10
		other := &answering{}
		k := &Keeper{o: Options{Ring: func() *ring.Ring { return nil }, Peers: other}, pace: newPacer(full, func() bool { return false })}
		ask := func() error {
			_, err := k.ask(t.Context(), 2, make([]byte, full), new(Tally))
			return err
		}
		began := time.Now()
		if err := ask(); err != nil || time.Since(began) != 2*time.Second-paceBurst {
			t.Errorf("two seconds' bytes took %v, %v", time.Since(began), err)
		}
		for _, c := range []struct {
			err  error
			want float64
		}{{ErrRefused, full}, {errUnreachable, full / 2}, {errUnreachable, full / 4}} {
			other.err = c.err
			if err := ask(); !errors.Is(err, c.err) || k.pace.rate != c.want {
				t.Errorf("after %v the pace is %v, want %v", err, k.pace.rate, c.want)
			}
		}
	})
}

// Clients cannot push a missing copy below its share.
func TestACopyKeepsItsShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := New(Options{Ring: func() *ring.Ring { return nil }, Requests: alwaysBusy{}})
		defer k.Close()
		began := time.Now()
		for range 1000 {
			k.movePace.take(t.Context(), pageBytes)
		}
		if rate := 1000 * pageBytes / time.Since(began).Seconds(); rate < float64(k.MoveRate())/4 {
			t.Errorf("%.0f of %d bytes a second", rate, k.MoveRate())
		}
	})
}

type alwaysBusy struct{ Requests }

func (alwaysBusy) Busy() bool { return true }
