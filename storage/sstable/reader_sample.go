package sstable

import (
	"slices"
	"sort"

	"kvstore/storage/internal/entry"
	"kvstore/storage/internal/values"
)

// Sampled identifies one record of a table.
type Sampled struct {
	Key  []byte
	Seq  uint64
	Size int // of the value, wherever that is
}

// maxSampleBytes limits the total size of a sample's keys, because the caller may keep them as long
// as the table exists.
const maxSampleBytes = 32 << 10

// Sample returns up to n records at even distances in the file. The share of samples with some
// property approximates the share of the file that such records occupy, whatever their sizes.
// Sample reads at most n data blocks and bypasses the cache.
func (r *Reader) Sample(n int) ([]Sampled, error) {
	if len(r.parts) == 0 {
		return nil, nil
	}
	n = r.boundSample(n)
	i := r.newIter()
	i.scan = &scan{r: r, noReadAhead: true}
	samples := make([]Sampled, 0, n)
	end := r.parts[len(r.parts)-1].at.offset
	for s := range n {
		// The middle of the s-th of n equal parts of the file.
		if !i.seekOffset(end * uint64(2*s+1) / uint64(2*n)) {
			return nil, i.err
		}
		samples = append(samples, i.sampled())
	}
	return samples, i.Close()
}

// SampleWithValues is Sample for the file together with the values to which it refers. It reads the whole file,
// unless those values hardly count.
func (r *Reader) SampleWithValues(n int) ([]Sampled, error) {
	const hardly = 8
	if r.info.Referenced <= r.info.Size/hardly {
		return r.Sample(n)
	}
	n = r.boundSample(n)
	i := r.newIter()
	i.scan = &scan{r: r}
	samples := make([]Sampled, 0, n)
	step, referenced := float64(r.info.Size+r.info.Referenced)/float64(n), 0
	for ok := i.First(); ok; ok = i.Next() {
		if i.row.kind == entry.KindRef {
			referenced += values.ParseRef(i.row.value).Length
		}
		passed := float64(i.dataAt.offset) + float64(i.dataAt.length)*float64(i.inData+1)/float64(i.data.n) + float64(referenced)
		for len(samples) < n && (float64(len(samples))+0.5)*step <= passed {
			samples = append(samples, i.sampled())
		}
	}
	if err := i.Close(); err != nil {
		return nil, err
	}
	return samples, nil
}

func (r *Reader) boundSample(n int) int {
	return max(1, min(n, maxSampleBytes/(len(r.info.Smallest)+1)))
}

func (i *Iter) sampled() Sampled {
	return Sampled{slices.Clone(i.key), i.row.seq, values.Length(i.row.kind, i.row.value)}
}

// seekOffset moves to the record at a file offset. If the offset is in a partition, it moves to a
// record close to it.
func (i *Iter) seekOffset(offset uint64) bool {
	// A partition follows its data blocks.
	top := sort.Search(len(i.r.parts)-1, func(n int) bool { return i.r.parts[n].at.offset > offset })
	if !i.loadPartition(top) {
		return false
	}
	at := 0
	for next := 1; next < i.part.index.n; next++ {
		h, err := i.r.child(&i.part.index, next, i.partAt)
		if err != nil {
			return i.fail(err)
		}
		if h.offset > offset {
			break
		}
		at = next
	}
	if !i.loadData(at) {
		return false
	}
	// The block may be compressed, so the position in it is only proportional.
	within := min(float64(offset-min(offset, i.dataAt.offset))/float64(i.dataAt.length), 1)
	target, row := int(within*float64(len(i.data.rows))), 0
	for row+1 < i.data.n && i.data.offset(row+1) <= target {
		row++
	}
	return i.setRow(row)
}
