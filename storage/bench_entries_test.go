package storage

import (
	"fmt"
	"testing"
)

// BenchmarkEntries sets keys through an entry, and with a plain batch. One operation is a batch of some sets of 64
// bytes. It commits after every sixteen sets.
func BenchmarkEntries(b *testing.B) {
	const size = 64
	for _, sets := range []int{1, 16} {
		payload := make([]byte, sets*size)
		for _, way := range []string{"plain", "entry"} {
			b.Run(fmt.Sprintf("sets=%d/%s", sets, way), func(b *testing.B) {
				db, keys, done := openBench(b), benchKeys(1<<18), 0
				var batch Batch
				apply := func() {
					if _, err := db.Apply(&batch); err != nil {
						b.Fatal(err)
					}
					batch.Reset()
				}
				b.ReportAllocs()
				for index := uint64(1); b.Loop(); index++ {
					if way == "entry" {
						batch.AppendEntry(0, index, 1, payload)
						apply()
					}
					for i := range sets {
						key := keys[done&(len(keys)-1)]
						if done++; way == "entry" {
							batch.SetFromEntry(key, EntrySpan{Index: index, Offset: i * size, Length: size}, index)
						} else {
							batch.SetSum(key, payload[i*size:][:size], index)
						}
					}
					if way == "entry" {
						batch.MarkApplied(0, index)
					}
					if apply(); done%16 == 0 {
						if err := db.Commit(); err != nil {
							b.Fatal(err)
						}
					}
				}
				b.ReportMetric(float64(db.metrics.logBytes.Load())/float64(b.N), "logged-B/op")
			})
		}
	}
}
