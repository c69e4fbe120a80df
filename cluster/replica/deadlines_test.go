package replica

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
)

// expiries is an Observer that counts how often each key has expired.
type expiries map[string]int

func (expiries) Stored(Key, bool)        {}
func (e expiries) Expired(k Key, _ bool) { e[string(k.Name)]++ }

// setUntil is a task that writes a value with a deadline.
type setUntil struct {
	change
	deadline int64
}

func (c *setUntil) Apply(s *Scratch) ([]byte, error) {
	dot := vclock.Dot{Node: 1, Time: s.Object.Context.Newest() + 1}
	_, err := s.Object.Update(dot, nil, vclock.Sibling{Kind: vclock.String, Deadline: c.deadline})
	return s.Object.Append(nil), err
}

// TestEachExpiryIsReportedOnce writes more keys to a slot than its list holds, before and while
// deadlines are observed. Some are replaced before their deadline, some just after it.
func TestEachExpiryIsReportedOnce(t *testing.T) {
	for seed := range uint64(4) {
		synctest.Test(t, func(t *testing.T) {
			r, random := New(newDisk(), Options{}), rand.New(rand.NewPCG(seed, 0))
			defer r.Close()
			got, want, living := expiries{}, expiries{}, map[string]int64{}
			r.SetObserver(got)
			write := func(n int) {
				for range n {
					name := fmt.Appendf(nil, "{slot}%d", random.IntN(20*minDue))
					c := &setUntil{change: change{key: Key{Token: ring.TokenOf(0, name), Name: name}, done: func(error) {}}}
					if delete(living, string(name)); random.IntN(5) > 0 {
						c.deadline = time.Now().UnixMilli() + 500 + 1000*random.Int64N(100)
						living[string(name)] = c.deadline
					}
					r.Do(c)
				}
			}
			write(10 * minDue)
			r.ObserveDeadlines(true)
			for range 60 {
				time.Sleep(3 * time.Second)
				for name, deadline := range living {
					if deadline < time.Now().UnixMilli() {
						want[name]++
						delete(living, name)
					}
				}
				write(minDue)
				reporter := &spanReporter{r: r}
				if err := r.ReportExpired(reporter); err != nil || !maps.Equal(got, want) {
					t.Fatalf("seed %d: %v\n got %v\nwant %v", seed, err, got, want)
				}
				if _, to := r.ReportedSpan(0, ring.Slots-1); reporter.told != 0 && reporter.told != to {
					t.Fatalf("seed %d: the span ends at %d, and the reporter has seen %d", seed, to, reporter.told)
				}
				if listed := len(r.observed.deadlines.Load().slots[ring.SlotOf([]byte("slot"))].keys); listed > len(living)/2 {
					t.Fatalf("seed %d: %d of %d keys are in memory", seed, listed, len(living))
				}
			}
		})
	}
}

// spanReporter notes the end of the span at each Pace.
type spanReporter struct {
	r    *Replica
	told int64
}

func (*spanReporter) Waits(ring.Slot, int64) bool { return false }
func (*spanReporter) Confirm([]Due)               {}

func (s *spanReporter) Pace() bool {
	_, s.told = s.r.ReportedSpan(0, ring.Slots-1)
	return true
}

// The keys that a slot has listed get longer lives, so its scan at their old deadline finds nothing.
func TestReporterHearsOfAScanWithoutKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := New(newDisk(), Options{})
		defer r.Close()
		r.SetObserver(expiries{})
		r.ObserveDeadlines(true)
		for _, life := range []time.Duration{time.Minute, time.Hour} {
			for i := range 2 * minDue {
				name := fmt.Appendf(nil, "{slot}%d", i)
				key := Key{Token: ring.TokenOf(0, name), Name: name}
				r.Do(&setUntil{change: change{key: key, done: func(error) {}}, deadline: time.Now().Add(life).UnixMilli()})
			}
			time.Sleep(time.Second)
			if err := r.ReportExpired(&spanReporter{r: r}); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(2 * time.Minute)
		reporter := &spanReporter{r: r}
		if err := r.ReportExpired(reporter); err != nil || reporter.told != time.Now().UnixMilli() {
			t.Errorf("the reporter has seen a span up to %d: %v", reporter.told, err)
		}
	})
}

// slowScans is a store whose scans take a second, and read much.
type slowScans struct {
	Store
	before func()
}

func (s slowScans) ScanEncodedHeads(q *HeadScan, fn func(key, head []byte) bool) error {
	s.before()
	time.Sleep(time.Second)
	q.Read += scanTurn
	return s.Scan(q.Lower, q.Upper, func(k, record []byte) bool { return fn(k, Describer{}.AppendHead(nil, k, record)) })
}

// Each slot has an old key that only a scan finds, and a new one that expires after it, during the first scan.
func TestNewKeysDoNotWaitForScans(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const slots = 10
		got, want, scans := expiries{}, expiries{}, 0
		r := New(slowScans{newDisk(), func() {
			if scans++; scans == 2 && len(got) != slots+1 {
				t.Errorf("after one scan: %v", got)
			}
		}}, Options{})
		defer r.Close()
		r.SetObserver(got)
		for _, life := range []time.Duration{time.Second, 2 * time.Second} {
			for i := range slots {
				name := fmt.Appendf(nil, "{%d}%v", i, life)
				r.Do(&setUntil{change{key: Key{Token: ring.TokenOf(0, name), Name: name}, done: func(error) {}}, time.Now().Add(life).UnixMilli()})
				want[string(name)] = 1
			}
			r.ObserveDeadlines(true)
		}
		for range 2 {
			time.Sleep(1500 * time.Millisecond)
			if err := r.ReportExpired(&spanReporter{r: r}); err != nil || !maps.Equal(got, want) {
				t.Errorf("%v, %v", got, err)
			}
		}
	})
}
