package sstable

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"kvstore/storage/corrupt"
	"kvstore/storage/internal/entry"
	"kvstore/storage/vfs"
	"kvstore/tests/need"
)

type readerFile struct{ *bytes.Reader }

func (readerFile) Close() error { return nil }

type fixedHeads struct{}

func (fixedHeads) AppendHead(dst, _, _ []byte) []byte { return append(dst, "head"...) }
func (fixedHeads) Tags(_, _ []byte) uint32            { return 1 }

// salvageBytes returns what a Salvage finds in a file.
func salvageBytes(t *testing.T, file []byte, info Info) (found []record, lost []Lost) {
	f := readerFile{bytes.NewReader(file)}
	r, err := Open(f, int64(len(file)), ReaderOptions{})
	if damage, ok := damageOf(err); ok {
		r = OpenDamaged(f, info, damage, ReaderOptions{})
		if it := r.NewIter(); it.First() || !corrupt.Is(it.Close()) || !corrupt.Is(r.Verify()) {
			t.Error("the table does not report its damage")
		}
	}
	defer r.Close()
	s := r.NewSalvage(nil)
	for ok := s.First(); ok; ok = s.Next() {
		found = append(found, record{string(s.Key()), s.Seq(), s.Kind(), string(s.Value())})
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	return found, s.Lost
}

func TestSalvageNeedsNoIndex(t *testing.T) {
	need.Long(t)
	for name, shape := range keyShapes {
		for _, o := range []WriterOptions{{Compression: "zstd"}, {BlockSize: 1, Heads: fixedHeads{}}, {BlockSize: 900, Compression: "none", BloomBitsPerKey: -1}} {
			t.Run(fmt.Sprint(name, o.BlockSize), func(t *testing.T) {
				model := randomRecords(rand.New(rand.NewPCG(1, 2)), 400, shape)
				for i := range model {
					if model[i].kind == entry.KindSet {
						model[i].value += strings.Repeat("v", 3*minHeaded)
					}
				}
				fs, info := build(t, model, nil, o)
				file, _ := vfs.ReadFile(fs, "table")
				r := open(t, fs, info, nil)
				defer r.Close()
				flipped := func(offsets ...uint64) []byte {
					damaged := bytes.Clone(file)
					for _, at := range offsets {
						damaged[at] ^= 1
					}
					return damaged
				}
				footer, last := r.size-20, &r.parts[len(r.parts)-1]
				for what, damaged := range map[string][]byte{
					"footer": flipped(footer), "top index": flipped(r.footer.top.offset), "properties": flipped(r.footer.properties.offset),
					"first partition": flipped(r.parts[0].at.offset), "last partition": flipped(last.at.offset), "end": file[:last.heads().offset],
				} {
					if found, lost := salvageBytes(t, damaged, info); !slices.Equal(found, model) || len(lost) > 0 {
						t.Errorf("without the %s, %d of %d records are found, and %d ranges lost", what, len(found), len(model), len(lost))
					}
				}
				for at := uint64(0); at < last.heads().offset; at += r.size / 7 {
					for _, damaged := range [][]byte{file[:at], flipped(at, footer)} {
						found, lost := salvageBytes(t, damaged, info)
						if !slices.Equal(found, model[:len(found)]) || len(lost) != 1 {
							t.Fatalf("damage at %d: wrong records, or %d ranges are lost", at, len(lost))
						}
						if l := lost[0]; string(l.Lo) != model[max(len(found)-1, 0)].key || bytes.Compare(l.Hi, info.Largest) <= 0 {
							t.Errorf("damage at %d: after %d records, %x to %x is lost", at, len(found), l.Lo, l.Hi)
						}
					}
				}
				info.MinSeq, info.MaxSeq = 1, firstSeq-1
				if found, _ := salvageBytes(t, flipped(footer), info); len(found) > 0 {
					t.Error("the records of another table are taken")
				}
			})
		}
	}
}
