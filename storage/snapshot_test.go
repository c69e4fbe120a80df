package storage

import (
	"testing"

	"kvstore/storage/manifest"
)

// Each long reply closes a snapshot, and a compactor that wakes asks the file system for its free space.
func TestClosingASnapshotWakesTheCompactorOnlyForALaterRangeDeletion(t *testing.T) {
	d := &DB{snapshots: map[uint64]int{}}
	d.compactor.signal = newSignal()
	d.state.Store(&readState{ranges: newRangeSet([]manifest.Range{{Lo: []byte("a"), Hi: []byte("b"), Seq: 5}})})
	for _, d.seq = range []uint64{6, 5, 4} {
		d.NewSnapshot().Close()
		if wakes := len(d.compactor.c) > 0; wakes != (d.seq < 5) {
			t.Errorf("a snapshot at %d wakes the compactor: %v", d.seq, wakes)
		}
	}
}
