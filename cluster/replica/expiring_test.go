package replica

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"kvstore/cluster/ring"
	"kvstore/storage/calendar"
)

// Compared with a list of all deadlines, the rows count exactly while there are few deadlines. They
// never count too few keys, and none after the last deadline.
func TestExpiringAgainstModel(t *testing.T) {
	const began = 1_800_000_000
	for _, reach := range []int{calendar.MaxRows - 2, 100_000} { // seconds until the last deadline
		seed := uint64(time.Now().UnixNano())
		r := rand.New(rand.NewPCG(seed, uint64(reach)))
		e := expiring{passed: began}
		var list []int64
		living, now, expired := int64(0), int64(began*1000), uint32(0)
		for range 20_000 {
			switch at := r.IntN(len(list) + 2); {
			case at >= len(list) || len(list) < 20:
				d := now + r.Int64N(int64(reach)*1000) - 500
				list = append(list, d)
				if e.change(d, 1, expired) {
					living++
				}
			case r.IntN(2) == 0:
				if e.change(list[at], -1, expired) {
					living--
				}
				list = slices.Delete(list, at, at+1)
			default:
				now += r.Int64N(int64(reach) * 20)
				expired = uint32(now / 1000)
				living -= e.expire(expired)
				passed := max(e.passed, expired)
				if len(e.rows) > 0 {
					passed = max(e.passed, min(expired, e.rows[0].First-1))
				}
				list = slices.DeleteFunc(list, func(d int64) bool { return second(d) <= passed })
			}
			want := int64(0)
			for _, d := range list {
				if second(d) > uint32(now/1000) {
					want++
				}
			}
			late := living - want
			if exact := reach < calendar.MaxRows; late < 0 || exact && late != 0 || len(e.rows) > calendar.MaxRows {
				t.Fatalf("seed %d, reach %d: %d keys are counted in %d rows, %d live", seed, reach, living, len(e.rows), want)
			}
		}
		if living -= e.expire(uint32(now/1000) + uint32(reach) + 1); living != 0 || len(e.rows) != 0 {
			t.Errorf("seed %d, reach %d: in the end %d keys are left in %d rows", seed, reach, living, len(e.rows))
		}
	}
}

// A key that is replaced before the snapshot pass reaches it counts once.
func TestReplaceBeforeSnapshotCount(t *testing.T) {
	now := time.Now()
	later := expiry(now.Add(time.Minute).UnixMilli())
	for _, expires := range []bool{false, true} {
		r := New(newDisk(), Options{Workers: 1})
		r.counts.change(0, 5, later, forever) // the write
		if expires {
			r.Expire(now.Add(2*time.Minute), func(_ ring.Slot, keys int64) {
				if keys != 0 {
					t.Errorf("%d keys have expired", keys)
				}
			})
		}
		r.counts.change(0, 5, notKey, later) // the pass
		if k, err := r.Count(t.Context(), 0, 0, ring.Slots-1); err != nil || k.Living != 1 || k.Expiring != 0 {
			t.Errorf("%+v, %v", k, err)
		}
		r.Close()
	}
}
