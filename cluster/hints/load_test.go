package hints

import (
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/internal/pace"
)

func TestGrantsFollowTheLoad(t *testing.T) {
	for load, want := range map[pace.Load]Grant{
		{}:                                  {Window: maxWindow},
		{Requests: 5000}:                    {Window: busyWindow},
		{Requests: 5000, Late: time.Second}: {1, 50 * time.Millisecond},
		{Pressed: true}:                     {1, 50 * time.Millisecond},
	} {
		if got := GrantFor(load, 100); got != want {
			t.Errorf("%+v grants %+v, want %+v", load, got, want)
		}
	}
}

// slowHost takes workOfAHint to read an object, and again to end its hint.
type slowHost struct{ *host }

const workOfAHint = 5 * time.Microsecond

func (h slowHost) AppendObject(dst []byte, of *Hint) ([]byte, error) {
	time.Sleep(workOfAHint)
	return h.host.AppendObject(dst, of)
}

func (h slowHost) End(done []Done) (int, error) {
	time.Sleep(time.Duration(len(done)) * workOfAHint)
	return h.host.End(done)
}

// The target is idle, and grants everything.
func TestASenderSparesItsOwnClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const keys, work = 1000, 1000 * 2 * workOfAHint
		timeBeside := func(l pace.Load) time.Duration {
			h, began := newHost(t, keys), time.Now()
			h.s.o.Pacer = pace.New(func() pace.Load { return l }, 1)
			if ended, err := NewReplayer(h.s, slowHost{h}, 7).Pass(t.Context()); ended != keys || err != nil {
				t.Fatalf("%d ended: %v", ended, err)
			}
			return time.Since(began)
		}
		if idle, busy := timeBeside(pace.Load{}), timeBeside(pace.Load{Requests: 1000}); idle > work || busy < 7*work {
			t.Errorf("%v of work took %v without clients, and %v with them", work, idle, busy)
		}
	})
}
