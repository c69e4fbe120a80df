package hot

import (
	"testing"

	"kvstore/tests/pinned"
)

func TestPinnedReport(t *testing.T) {
	r := Report{
		Reads: 1, Writes: 2, Keys: []KeyRate{{Token: 3, DB: 4, Name: []byte("key"), Size: 5, Reads: 6, Writes: 7}},
		Partitions: []PartitionRate{{Partition: 8, Reads: 9, Writes: 10}},
	}
	pinned.Open(t).Check("report", r.Append(nil))
}
