package journal

import (
	"bytes"
	"reflect"
	"testing"

	"kvstore/cluster/owner/term"
	"kvstore/cluster/ring"
)

func entry(number uint64, keys ...ring.Token) Entry {
	return Entry{Run: Run{ID{7, number}, []ring.Partition{3, 300}}, Made: 99, Keys: keys, Effects: []byte("effects")}
}

func encode(entries ...Entry) (record []byte) {
	for _, e := range entries {
		record = e.Append(record)
	}
	return record
}

func TestRecordRoundTrip(t *testing.T) {
	want := []Entry{entry(1, 5, 6), entry(2, 1<<61)}
	record := encode(want...)
	if got, err := Decode(record); err != nil || !reflect.DeepEqual(got, want) || len(record) != want[0].Size()+want[1].Size() {
		t.Errorf("%d bytes decode to %v, %v", len(record), got, err)
	}
	for n := want[0].Size() + 1; n < len(record); n++ {
		if _, err := Decode(record[:n]); err == nil {
			t.Errorf("the first %d bytes decode", n)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(encode(entry(1, 5, 6), entry(2)))
	f.Fuzz(func(t *testing.T, record []byte) {
		if entries, err := Decode(record); err == nil && !bytes.Equal(encode(entries...), record) {
			t.Errorf("%x decodes to %v", record, entries)
		}
	})
}

func TestNameHashesIntoItsPartition(t *testing.T) {
	r := &ring.Ring{Q: 1024}
	for p := range ring.Partition(r.Q) {
		if got := r.PartitionOf(ring.TokenOf(0, Name(r, p))); got != p {
			t.Errorf("the journal of partition %d lies in %d", p, got)
		}
	}
}

// A deposed leader cannot confirm a drop. Its write of the key would replace effects that it has never seen.
func TestDroppedEntryHoldsItsKeysUntilConfirmed(t *testing.T) {
	var b Book
	e := entry(1, 5)
	b.Add(e, false)
	_, before := b.Entries()
	if b.HasVoted(e.ID) {
		t.Error("an entry counts as a vote before a majority has it")
	}
	if !b.Drop(e.ID) {
		t.Error("the drop of an unapplied entry proves nothing")
	}
	entries, after := b.Entries()
	if b.Confirm(before); !b.Holds(5) || b.IsConfirmed() || len(entries) > 0 {
		t.Errorf("before the confirmation: %+v", b)
	}
	if b.Confirm(after); b.Holds(5) || !b.IsConfirmed() || b.Size() != 0 {
		t.Errorf("after the confirmation: %+v", b)
	}
}

func TestInheritedEntriesShareAKey(t *testing.T) {
	var b Book
	first, second := entry(1, 5), entry(2, 5)
	b.Add(first, true)
	b.Add(second, true)
	if b.Strip(first.ID); !b.Holds(5) {
		t.Error("the second entry does not hold the key")
	}
	if e, found := b.Find(first.ID); !found || e.Effects != nil {
		t.Errorf("a stripped entry is %v, %v", e, found)
	}
	if b.Drop(second.ID) {
		t.Error("the drop of an inherited entry counts as a proof")
	}
}

func TestFinish(t *testing.T) {
	type answers map[Method][2]int // yes and no, of two partitions; no other method may be sent
	for name, c := range map[string]struct {
		isCommitted bool
		answers     answers
		want        Outcome
	}{
		"all have voted":     {false, answers{Ask: {2, 0}, Apply: {1, 1}, Drop: {0, 0}}, Committed},
		"known as committed": {true, answers{Apply: {0, 2}, Drop: {0, 2}}, Committed},
		"one is silent":      {false, answers{Ask: {1, 0}}, Unknown},
		"one cannot apply":   {false, answers{Ask: {2, 0}, Apply: {1, 0}}, Unknown},
		"one has no vote":    {false, answers{Ask: {1, 1}, Drop: {1, 1}}, Aborted},
		"no proof":           {false, answers{Ask: {0, 1}, Drop: {0, 2}}, Unknown},
	} {
		got := Finish(entry(1).Run, c.isCommitted, func(m Method) (yes, no int) {
			a, expected := c.answers[m]
			if delete(c.answers, m); !expected {
				t.Errorf("%s: method %d is sent", name, m)
			}
			return a[0], a[1]
		}, func(term.Rule) bool { return true })
		if got != c.want || len(c.answers) > 0 {
			t.Errorf("%s: outcome %d, want %d; not sent: %v", name, got, c.want, c.answers)
		}
	}
}

func TestSealBarsAllKeysUntilItsEntryIsApplied(t *testing.T) {
	var b Book
	sealed := entry(1, 5, Seal)
	if b.Add(sealed, true); !b.Bars(6) || b.Holds(6) {
		t.Errorf("another key is barred: %v, and held: %v", b.Bars(6), b.Holds(6))
	}
	if b.Release(sealed.ID); b.Bars(6) {
		t.Error("the seal outlasts its entry")
	}
}
