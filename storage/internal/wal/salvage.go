package wal

import (
	"errors"
	"io"

	"kvstore/storage/corrupt"
	"kvstore/storage/vfs"
)

// Piece is a part of a log: an intact record, or the damaged bytes between two records.
type Piece struct {
	Offset, Length int64
	// Damage is nil for an intact record, and the reason otherwise.
	Damage *corrupt.Error
	// Record is valid until the next call of Salvage's fn.
	Record Record
	// Tail describes the bytes after the damage.
	Tail Tail
}

// Salvage calls fn with every piece of a log, in order, including intact records after damage. The
// caller passes the log's number because the header may be damaged; the damaged header is then the
// first piece. Salvage stops at the first error of fn.
func Salvage(fsys vfs.FS, name string, number uint64, fn func(*Piece) error) error {
	f, err := fsys.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	r, err := newReader(f, name)
	header, damaged := errors.AsType[*corrupt.Error](err)
	if err != nil && !damaged {
		return err
	}
	if damaged {
		size, err := f.Size()
		if err != nil {
			return err
		}
		r = &Reader{name: name, number: number, tag: tagOf(number), file: f, size: size, offset: HeaderSize}
	} else if r.number != number && r.number != 0 {
		header = corrupt.New(name, 0, "this is log %d", r.number)
	}
	if header != nil {
		if err := fn(&Piece{Length: min(r.size, HeaderSize), Damage: header}); err != nil {
			return err
		}
	}
	for {
		p := Piece{Offset: r.offset}
		p.Record, err = r.Next()
		if err == io.EOF {
			return nil
		}
		if damage, ok := errors.AsType[*corrupt.Error](err); ok {
			if err := r.skip(&p, damage); err != nil {
				return err
			}
		} else if err != nil {
			return err
		}
		p.Length = r.offset - p.Offset
		if err := fn(&p); err != nil {
			return err
		}
	}
}

// skip extends p from the damage to the next intact record, or to the end of the file.
func (r *Reader) skip(p *Piece, damage *corrupt.Error) (err error) {
	p.Damage = damage
	if p.Tail, err = r.Tail(); err != nil {
		return err
	}
	r.offset, _, err = r.findRecord(r.offset + 1)
	return err
}
