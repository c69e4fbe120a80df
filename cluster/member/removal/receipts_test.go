package removal

import (
	"testing"

	"kvstore/cluster/replica/datadir"
	"kvstore/storage/vfs"
)

func TestReceiptsLastForOneIncarnation(t *testing.T) {
	dir, r := datadir.Dir{FS: vfs.NewMem(), Path: "/"}, ringOf(t, "xxx")
	open := func(incarnation uint64) *receipts {
		s, err := openReceipts(dir, incarnation)
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	for _, got := range []receipt{{Time: 5, Partitions: partitions{1}}, {Time: 4}} {
		if err := open(1).store(r, 2, got); err != nil {
			t.Fatal(err)
		}
	}
	for incarnation, valid := range map[uint64]bool{1: true, 2: false} {
		if got := open(incarnation).latest()[2]; got.Time != 5 || got.Partitions.has(0) != valid {
			t.Errorf("incarnation %d has %+v", incarnation, got)
		}
	}
}
