package sstable

import (
	"kvstore/storage/corrupt"
	"kvstore/storage/internal/entry"
)

// HeadScan is the shared state of the iterators of one scan of heads.
type HeadScan struct {
	Heads Heads
	// Tags makes the scan skip partitions that have none of these tags, unless it is 0.
	Tags uint32
	// Upper is a key from which on no record is needed, or nil.
	Upper []byte
	// OnDamage hears of a damaged head block. The scan goes on with the records.
	OnDamage func(error)
	// Bytes counts the keys, heads and values that the scan has passed.
	Bytes int

	buf []byte
}

// HeadOf computes a head, which is valid until the next call.
func (s *HeadScan) HeadOf(key, value []byte) []byte {
	s.buf = s.Heads.AppendHead(s.buf[:0], key, value)
	return s.buf
}

// HeadIter is an iterator whose values are heads, except for entry.KindRef. Only First, SeekGE and Next may be used to move.
type HeadIter struct {
	Iter
	shared  *HeadScan
	top     int  // the present partition
	inHeads bool // data is its head block
}

// NewHeadIter returns an iterator without a position. It reads through the cache.
func (r *Reader) NewHeadIter(s *HeadScan) *HeadIter {
	return &HeadIter{Iter: Iter{r: r, inTop: -1}, shared: s}
}

// First implements entry.Iterator.
func (i *HeadIter) First() bool { return i.SeekGE(nil) }

// SeekGE implements entry.Iterator.
func (i *HeadIter) SeekGE(key []byte) bool {
	top, ok := i.r.top.search(key, entry.MaxSeq)
	if i.err = nil; !ok {
		return i.damage(i.r.footer.top, "a row of the top index cannot be read")
	}
	return i.enter(top, key)
}

// Next implements entry.Iterator.
func (i *HeadIter) Next() bool {
	if i.err != nil {
		return false
	}
	i.shared.Bytes += len(i.key) + len(i.row.value)
	return i.moveTo(i.inData+1) || i.enter(i.top+1, nil)
}

// Value implements entry.Iterator.
func (i *HeadIter) Value() []byte {
	if i.inHeads || i.row.kind == entry.KindRef {
		return i.row.value
	}
	return i.shared.HeadOf(i.key, i.row.value)
}

// enter moves to the first record at or after key in the selected partitions from top on.
func (i *HeadIter) enter(top int, key []byte) bool {
	s := i.shared
	for i.top = top; i.top < len(i.r.parts) && i.err == nil; i.top++ {
		if s.Upper != nil && i.top > 0 && i.r.bounds.largest[i.top-1] > Prefix(s.Upper) {
			break
		}
		if s.Tags != 0 && s.Tags&i.r.parts[i.top].tags == 0 || !i.load(key) {
			continue
		}
		at, ok := i.data.search(key, entry.MaxSeq)
		if !ok {
			return i.damage(i.dataAt, "a row cannot be read")
		}
		if i.moveTo(at) {
			return true
		}
	}
	return false
}

// load loads the heads of the present partition, or else its data block for a key.
func (i *HeadIter) load(key []byte) bool {
	if i.inHeads = i.loadHeads(); i.inHeads {
		return true
	}
	if i.err != nil || !i.loadPartition(i.top) {
		return false
	}
	at, ok := i.part.index.search(key, entry.MaxSeq)
	if !ok || at == i.part.index.n {
		return i.damage(i.partAt, "the index contradicts the top index")
	}
	return i.loadData(at)
}

func (i *HeadIter) loadHeads() (ok bool) {
	h := i.r.parts[i.top].heads()
	if h.length == 0 {
		return false
	}
	i.dataHeld.Release()
	i.inPart, i.dataAt = -1, h
	if i.dataHeld, i.err = i.r.block(h, false); i.err == nil {
		i.data, ok = parseBlock(i.dataHeld.Data())
	} else if corrupt.Is(i.err) {
		i.shared.OnDamage(i.err)
		i.err = nil
	}
	return ok
}

// moveTo is forward within the present partition.
func (i *HeadIter) moveTo(at int) bool {
	if at < i.data.n {
		return i.setRow(at)
	}
	hasBlock := !i.inHeads && i.inPart+1 < i.part.index.n
	return hasBlock && i.loadData(i.inPart+1) && i.setRow(0)
}
