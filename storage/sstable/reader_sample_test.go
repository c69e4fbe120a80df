package sstable

import (
	"fmt"
	"strings"
	"testing"

	"kvstore/storage/internal/entry"
)

// TestSampleIsProportionalToSize samples a table of a few large records among many small ones.
func TestSampleIsProportionalToSize(t *testing.T) {
	for _, compression := range []string{"none", "s2"} {
		for name, large := range map[string]int{"half of the file": 1000, "nothing": 0, "nearly all": 50_000} {
			t.Run(name+", "+compression, func(t *testing.T) {
				var records []record
				var sum, ofLarge int
				for i := range 20_000 {
					r := record{fmt.Sprintf("key%06d", i), firstSeq, entry.KindSet, fmt.Sprintf("%07d", i*i)}
					if i%100 == 50 && large > 0 {
						r = record{r.key + "/large", firstSeq, entry.KindSet, strings.Repeat(r.value, large/len(r.value))}
						ofLarge += len(r.value) + len(r.key)
					}
					records = append(records, r)
					sum += len(r.value) + len(r.key)
				}
				fs, info := build(t, records, nil, WriterOptions{Compression: compression})
				r := open(t, fs, info, nil)
				defer r.Close()
				const n = 64
				samples, err := r.Sample(n)
				if err != nil || len(samples) != n {
					t.Fatalf("%d samples, %v", len(samples), err)
				}
				hits := 0
				for i, s := range samples {
					if strings.HasSuffix(string(s.Key), "/large") {
						hits++
					}
					if i > 0 && string(samples[i-1].Key) > string(s.Key) || s.Seq != firstSeq {
						t.Errorf("sample %d is %s at %d", i, s.Key, s.Seq)
					}
				}
				if want := float64(ofLarge) / float64(sum); compression == "none" && (float64(hits)/n < want-0.15 || float64(hits)/n > want+0.15) {
					t.Errorf("%d of %d samples are large, which are %.2f of the file", hits, n, want)
				}
			})
		}
	}
}
