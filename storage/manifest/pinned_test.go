package manifest

import (
	"testing"

	"kvstore/storage/calendar"
	"kvstore/storage/internal/sum"
	"kvstore/storage/internal/values"
	"kvstore/storage/tally"
	"kvstore/tests/pinned"
)

func TestPinnedEdit(t *testing.T) {
	e := Edit{
		Next: 1, Log: 2, Flushed: 300, Removed: []uint64{4}, Unranged: []uint64{5}, Unmarked: []uint64{6}, Repair: Mended,
		Added:  []Table{{Number: 7, Level: 1, Size: 8, MinSeq: 9, MaxSeq: 10, Entries: 11, Deletes: 12, Smallest: []byte("a"), Largest: []byte("z")}},
		Ranges: []Range{{Seq: 13, Lo: []byte("b"), Hi: []byte("c")}}, Marks: []Mark{{ID: 14, Seq: 15, Lo: []byte("d"), Hi: []byte("e")}},
		Exact: sum.Set{{Lo: 16, Hi: 17}}, Inexact: sum.Set{{Lo: 18, Hi: 19}},
	}
	pinned.Open(t).Check("edit", e.Append(nil))
}

func TestPinned030Tallies(t *testing.T) {
	e := Edit{Next: 1, Tallies: new(tally.Table)}
	e.Tallies.Change(300, tally.Check, 0x1122334455667788)
	e.Tallies.Change(300, 2, -1)
	pinned.Open(t).Check("edit", e.Append(nil))
}

func TestPinned050Values(t *testing.T) {
	referring := Table{Number: 7, Level: 1, Size: 8, MinSeq: 9, MaxSeq: 10, Entries: 11, Smallest: []byte("a"), Largest: []byte("z")}
	holding := referring
	referring.Referenced = 300
	holding.Number, holding.Level, holding.Values = 6, ValueLevel, values.Extent{First: 2, Last: 3, Bytes: 500, Live: 400, Holed: true}
	e := Edit{Next: 1, Added: []Table{referring, holding}, Released: []Release{{Number: 6, Bytes: 100}}}
	pinned.Open(t).Check("edit", e.Append(nil))
}

func TestPinned060Marks(t *testing.T) {
	e := Edit{Next: 1, Marks: []Mark{{ID: ValueMark | 7, Seq: 8, Lo: []byte("key"), Hi: []byte("key")}}}
	pinned.Open(t).Check("edit", e.Append(nil))
}

func TestPinned080Dates(t *testing.T) {
	dates := calendar.AppendChange(calendar.AppendClear(nil, 300), 300, 2, calendar.Row{First: 2e9, Last: 2e9 + 60, Count: 5}, calendar.Row{First: 10, Last: 10, Count: -1})
	e := Edit{Next: 1, Dates: dates}
	pinned.Open(t).Check("edit", e.Append(nil))
}
