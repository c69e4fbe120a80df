package sstable

import (
	"slices"

	"kvstore/storage/corrupt"
)

// BlockInfo describes a block of a table for offline inspection.
type BlockInfo struct {
	// Kind is "data", "heads" or "partition".
	Kind   string
	Offset uint64
	// Stored is the block's size in the file, trailer included. Length is the size of its
	// uncompressed contents.
	Stored, Length int
	Compression    string
	// Rows is the number of records, or the number of data blocks of a partition. Filter is the
	// size of a partition's filter in bytes.
	Rows, Filter int
	// First and Last are the first and last key. For a partition they are separators.
	First, Last []byte
	// Damage is nil if the block can be read. Otherwise only Kind, Offset and Stored are valid.
	Damage *corrupt.Error
}

// Blocks calls fn with each partition, followed by its other blocks. It stops at the first error of
// fn, and at a read error that is not damage.
func (r *Reader) Blocks(fn func(*BlockInfo) error) error {
	s := &scan{r: r}
	for i := range r.parts {
		at := r.parts[i].at
		info, contents, err := s.describe(at, "partition", &s.part)
		if err != nil {
			return err
		}
		p, ok := parsePartition(contents)
		if info.Damage == nil && !ok {
			info.Damage = corrupt.New(r.options.Name, int64(at.offset), "a partition cannot be read")
		}
		if info.Damage == nil {
			info.Filter = len(p.cells)
			info.fill(&p.index)
		}
		if err := fn(&info); err != nil {
			return err
		}
		if info.Damage != nil {
			continue
		}
		if h := r.parts[i].heads(); h.length > 0 {
			if err := r.describeRows(s, h, "heads", fn); err != nil {
				return err
			}
		}
		for j := range p.index.n {
			if err := r.describeData(s, &p, at, j, fn); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *Reader) describeData(s *scan, p *partition, at handle, j int, fn func(*BlockInfo) error) error {
	h, err := r.child(&p.index, j, at)
	if err != nil {
		return err
	}
	return r.describeRows(s, h, "data", fn)
}

func (r *Reader) describeRows(s *scan, h handle, kind string, fn func(*BlockInfo) error) error {
	info, contents, err := s.describe(h, kind, &s.data)
	if err != nil {
		return err
	}
	if info.Damage == nil {
		if b, ok := parseBlock(contents); ok {
			info.fill(&b)
		} else {
			info.Damage = corrupt.New(r.options.Name, int64(h.offset), "a block cannot be read")
		}
	}
	return fn(&info)
}

// describe reads a block and returns its contents and description.
func (s *scan) describe(h handle, kind string, buf *[]byte) (BlockInfo, []byte, error) {
	info := BlockInfo{Kind: kind, Offset: h.offset, Stored: int(h.length)}
	contents, err := s.block(h, buf)
	if damage, ok := damageOf(err); ok {
		info.Damage = damage
		return info, nil, nil
	}
	if err != nil {
		return info, nil, err
	}
	info.Length = len(contents)
	info.Compression = compressionName(s.window[h.offset-s.start:][h.length-trailerSize])
	return info, contents, nil
}

func (i *BlockInfo) fill(b *block) {
	i.Rows = b.n
	if b.n == 0 {
		return
	}
	first, _ := b.row(0)
	last, _ := b.row(b.n - 1)
	i.First, i.Last = slices.Concat(b.prefix, first.suffix), slices.Concat(b.prefix, last.suffix)
}

func compressionName(kind byte) string {
	switch kind {
	case compressS2:
		return "s2"
	case compressZstd:
		return "zstd"
	}
	return "none"
}

// VerifyAll is Verify, but continues after damage and returns every unreadable part of the table.
func (r *Reader) VerifyAll() (lost []Lost, err error) {
	first := r.Verify()
	if first == nil {
		return nil, nil
	}
	damage, ok := damageOf(first)
	if !ok {
		return nil, first
	}
	s := r.NewSalvage(nil)
	for ok := s.First(); ok; ok = s.Next() {
	}
	if err := s.Close(); err != nil {
		return nil, err
	}
	if len(s.Lost) == 0 {
		// Every record can be read, but another check of the table fails.
		return []Lost{{Damage: damage}}, nil
	}
	return s.Lost, nil
}
