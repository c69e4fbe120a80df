package calendar

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestEncoding(t *testing.T) {
	got := AppendChange(nil, 5, 2, Row{10, 10, -1}, Row{13, 13, 1})
	got = AppendClear(AppendChange(got, 300, 255, Row{7, 9, 100}), 1)
	if want := "0500050228010c02" + "ac020005ff1e04c801" + "010000"; fmt.Sprintf("%x", got) != want || !Valid(got) {
		t.Errorf("%x, want %s", got, want)
	}
	for _, bad := range [][]byte{got[:len(got)-1], {5, 1, 0}, {5, 0, 2, 0}, AppendClear(nil, Slots)} {
		if Valid(bad) {
			t.Errorf("%x is valid", bad)
		}
	}
}

// Each row counts exactly the records of its range, however changes are batched. Few seconds stay apart.
func TestAgainstModel(t *testing.T) {
	type place struct{ slot, group int }
	for _, reach := range []uint32{20, 1_000_000} {
		random, now := rand.New(rand.NewPCG(1, uint64(reach))), uint32(1_800_000_000)
		c, model := new(Calendar), map[place][]uint32{}
		for range 40 {
			var changes Changes
			for range random.IntN(1000) {
				p, at := place{100 * random.IntN(3), random.IntN(2)}, now+random.Uint32N(reach)
				switch all := model[p]; {
				case random.IntN(3000) == 0:
					changes.Add(p.slot, AppendClear(nil, p.slot))
					model[place{p.slot, 0}], model[place{p.slot, 1}] = nil, nil
				case len(all) > 0 && random.IntN(2) == 0:
					old := &all[random.IntN(len(all))]
					changes.Add(p.slot, AppendChange(nil, p.slot, uint8(p.group), Row{*old, *old, -1}, Row{at, at, 1}))
					*old = at
				default:
					n := 1 + random.IntN(501)/500*200
					changes.Add(p.slot, AppendChange(nil, p.slot, uint8(p.group), Row{at, at, int32(n)}))
					model[p] = append(all, slices.Repeat([]uint32{at}, n)...)
				}
			}
			stored := changes.Append(c.Append(nil))
			c, now = new(Calendar), now+reach/20
			c.Apply(stored, now)
			for p, all := range model {
				var rows []Row
				for _, g := range c.Of(p.slot) {
					if int(g.ID) == p.group {
						rows = g.Rows
					}
				}
				checkRows(t, rows, slices.Sorted(slices.Values(all)), reach < MaxRows)
			}
		}
	}
}

func checkRows(t *testing.T, rows []Row, seconds []uint32, isExact bool) {
	t.Helper()
	for _, r := range rows {
		n, _ := slices.BinarySearch(seconds, r.Last+1)
		if isRight := n == int(r.Count) && n > 0 && seconds[0] >= r.First; !isRight || isExact && r.First != r.Last {
			t.Fatalf("the row %v has the seconds %v", r, seconds[:n])
		}
		seconds = seconds[n:]
	}
	if len(seconds) > 0 || len(rows) > MaxRows {
		t.Fatalf("%d rows lack %d records", len(rows), len(seconds))
	}
}

// Keys get the same TTL for a long time, and none is removed.
func TestRowsSpanHundredthsOfATTL(t *testing.T) {
	const ttl = 10_000
	var c Calendar
	for now := uint32(1); now < 3*ttl; now += 3 {
		c.Apply(AppendChange(nil, 0, 0, Row{now + ttl, now + ttl, 1}), now)
		for _, r := range c.Of(0)[0].Rows {
			if r.Last > now && r.Last-r.First > ttl/20 {
				t.Fatalf("at %d there is the row %v", now, r)
			}
		}
	}
}

func FuzzChanges(f *testing.F) {
	f.Add(AppendChange(AppendClear(nil, 1), 1, 2, Row{10, 12, -1}, Row{3, 3, 1}))
	f.Add(append([]byte{1, 0, 12, 0}, bytes.Repeat([]byte{0xff}, 11)...))
	f.Fuzz(func(t *testing.T, changes []byte) {
		var c Calendar
		if c.Apply(changes, 11); !Valid(c.Append(nil)) {
			t.Error("the calendar does not decode")
		}
	})
}
