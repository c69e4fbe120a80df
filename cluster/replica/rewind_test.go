package replica

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

func TestExpiryIsReportedAfterAStepBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, got := New(newDisk(), Options{}), expiries{}
		defer r.Close()
		r.SetObserver(got)
		r.ObserveDeadlines(true)
		d, ahead := r.observed.deadlines.Load(), time.Now().Add(time.Hour).UnixMilli()
		d.looked.Store(ahead)
		d.slots[ring.TokenOf(0, []byte("k")).Slot()].reported.at = expiry(ahead)
		for i := range 2 * minDue {
			name := fmt.Appendf(nil, "{k}%d", i)
			r.Do(&setUntil{change{key: Key{Token: ring.TokenOf(0, name), Name: name}, done: func(error) {}}, time.Now().UnixMilli() + 1500})
		}
		for range 4 {
			time.Sleep(time.Second)
			if err := r.ReportExpired(&spanReporter{r: r}); err != nil {
				t.Fatal(err)
			}
		}
		if len(got) != 2*minDue {
			t.Errorf("%d of %d keys are reported", len(got), 2*minDue)
		}
	})
}

func TestValueWithALeadingTimestampExpires(t *testing.T) {
	o, at := new(vclock.Object), hlc.FromMillis(2000)
	_, err := o.Update(vclock.Dot{Node: 1, Time: hlc.FromMillis(9000)}, nil, vclock.Sibling{Kind: vclock.String, Deadline: 1000})
	if err != nil || !Expired(o, at) || Dead(o, at) {
		t.Errorf("expired %v, dead %v: %v", Expired(o, at), Dead(o, at), err)
	}
}
