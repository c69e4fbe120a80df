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
				if err := r.ReportExpired(func([]Due) {}, func() bool { return true }); err != nil || !maps.Equal(got, want) {
					t.Fatalf("seed %d: %v\n got %v\nwant %v", seed, err, got, want)
				}
				if listed := len(r.observed.deadlines.Load().slots[ring.SlotOf([]byte("slot"))].keys); listed > len(living)/2 {
					t.Fatalf("seed %d: %d of %d keys are in memory", seed, listed, len(living))
				}
			}
		})
	}
}
