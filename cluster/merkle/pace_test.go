package merkle

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/internal/pace"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
)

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
		const rate = 64 << 10
		timeAfter := func(failure error) time.Duration {
			other := &answering{err: failure}
			k := New(Options{Ring: func() *ring.Ring { return nil }, Peers: other, Rate: rate})
			defer k.Close()
			if _, err := k.ask(t.Context(), 2, []byte{opSums}, new(Tally)); !errors.Is(err, failure) {
				t.Errorf("%v, want %v", err, failure)
			}
			other.err = nil
			began := time.Now()
			if _, err := k.ask(t.Context(), 2, make([]byte, rate), new(Tally)); err != nil {
				t.Error(err)
			}
			return time.Since(began).Round(10 * time.Millisecond)
		}
		plain, refused, failed := timeAfter(nil), timeAfter(ErrRefused), timeAfter(errUnreachable)
		if plain.Round(time.Second) != 2*time.Second || refused != plain || failed <= plain {
			t.Errorf("two seconds' bytes took %v, after a refusal %v, and after a failure %v", plain, refused, failed)
		}
	})
}

// Clients cannot push a missing copy below its share.
func TestACopyKeepsItsShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := New(Options{Ring: func() *ring.Ring { return nil }, Pacer: pace.New(func() pace.Load { return pace.Load{Pressed: true} }, 1)})
		defer k.Close()
		began := time.Now()
		for range 1000 {
			_ = k.moveLimit.Take(t.Context(), pageBytes) // the context does not end
		}
		if rate := 1000 * pageBytes / time.Since(began).Seconds(); rate < float64(k.MoveRate())/4 {
			t.Errorf("%.0f of %d bytes a second", rate, k.MoveRate())
		}
	})
}

// slowStore takes workOfARecord to read a record for another replica, or to merge one.
type slowStore struct{ Store }

const workOfARecord = 9 * time.Microsecond

func (s slowStore) Seen(key, value []byte) ([]byte, bool) {
	time.Sleep(workOfARecord)
	return s.Store.Seen(key, value)
}

func (s slowStore) Repair(records []replica.Record, replaceUpTo hlc.Timestamp) error {
	time.Sleep(time.Duration(len(records)) * workOfARecord)
	return s.Store.Repair(records, replaceUpTo)
}

func TestBothEndsOfACopySpareClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const keys, work = 500, 500 * workOfARecord
		timeOf := func(end string, clients bool) time.Duration {
			w, p, a, b, out := outsider(t)
			w.clients.Store(clients)
			for _, name := range w.names(p, keys) {
				w.set(name, "v", a, b)
			}
			o := &w.nodes[map[string]int{"source": a, "target": out}[end]].keeper.o
			o.Store = slowStore{o.Store}
			began := time.Now()
			if _, err := w.enter(p, out, 1, a); err != nil {
				t.Fatal(err)
			}
			return time.Since(began)
		}
		for _, end := range []string{"source", "target"} {
			if idle, busy := timeOf(end, false), timeOf(end, true); idle > work || busy < 7*work {
				t.Errorf("%v of work at the %s took %v without clients, and %v with them", work, end, idle, busy)
			}
		}
	})
}

func TestAFillDoesNotRestForClients(t *testing.T) {
	const keys, work = 500, 500 * workOfARecord
	for end := range 2 {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 2)
			w.clients.Store(true)
			for _, name := range w.names(0, keys) {
				w.set(name, "v", 1)
			}
			w.nodes[0].begin(nil)
			k, o := w.nodes[0].keeper, &w.nodes[end].keeper.o
			o.Store = slowStore{o.Store}
			began := time.Now()
			if err := k.fill(t.Context(), 0); err != nil || time.Since(began) >= 3*work {
				t.Errorf("with node %d slow, the fill takes %v: %v", end, time.Since(began), err)
			}
		})
	}
}
