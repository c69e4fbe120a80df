package memtable

import (
	"bytes"
	"math"
	"sync/atomic"
	"unsafe"

	"kvstore/storage/internal/entry"
)

// A key that Edit writes again gets a roomy version, which later edits overwrite in place. Such a version
// has a prefix:
//
//	-16 the sequence number with which it was added   -8 room for the value   -4 users (atomic)
//
// A reader counts itself among the users while it copies the value. The writer overwrites only a version
// without users, and otherwise adds a new one. So it never waits.
const (
	// The marks of a version, beside its kind.
	edited = 0x40 // Edit has written it
	roomy  = 0x80
	marks  = edited | roomy

	roomyPrefix = 16
	writing     = 1 << 31 // in users
)

// KindEdited is the kind that Get returns for a value that may be overwritten. In place of the value it
// returns a handle for AppendEdited. The sequence number is 0 if the record that it has looked for is gone.
const KindEdited = entry.Kind(roomy)

func versionWord(v unsafe.Pointer) uint64 { return atomic.LoadUint64((*uint64)(v)) }
func addedWith(v unsafe.Pointer) *uint64  { return (*uint64)(unsafe.Add(v, -roomyPrefix)) }
func room(v unsafe.Pointer) *uint32       { return field(v, -8) }
func users(v unsafe.Pointer) *uint32      { return field(v, -4) }
func handle(v unsafe.Pointer) []byte      { return unsafe.Slice((*byte)(v), 1) }

// AppendEdited appends the value for a result of Get with KindEdited. ok is false if it has been overwritten.
func AppendEdited(dst, handle []byte, seq uint64) (_ []byte, ok bool) {
	v := unsafe.Pointer(unsafe.SliceData(handle))
	if ok = atomic.AddUint32(users(v), 1) < writing && versionSeq(v) == seq; ok {
		dst = append(dst, versionValue(v)...)
	}
	atomic.AddUint32(users(v), math.MaxUint32)
	return dst, ok
}

// Slot is the place of a key for the next Edit.
type Slot struct{ entry, newest unsafe.Pointer }

// Slot finds a key. It also returns the key's newest value if Edit has written that, else nil. Only the
// writer may call it, and both results are valid until its next write.
func (t *Table) Slot(key []byte) (s Slot, base []byte) {
	if s.entry = t.find(key); s.entry == nil {
		return s, nil
	}
	if s.newest = t.arena.at(*field(s.entry, 4)); versionWord(s.newest)&edited == 0 {
		return s, nil
	}
	return s, versionValue(s.newest)
}

// Edit is Set for the newest value of a key that is written again and again. It overwrites the previous
// value, unless that is from at or before pinned, the last number at which a snapshot or an iterator reads.
// The table then counts logged bytes as used, so that it bounds its log too.
func (t *Table) Edit(s Slot, key []byte, seq, pinned uint64, value []byte, logged int) {
	if s.entry == nil {
		t.Set(key, seq, entry.KindSet|edited, value)
		return
	}
	v, word := s.newest, versionWord(s.newest)
	free := word>>8 > pinned
	if fits := word&roomy != 0 && len(value) <= int(*room(v)); free && fits && atomic.CompareAndSwapUint32(users(v), 0, writing) {
		atomic.StoreUint64((*uint64)(v), seq<<8|uint64(entry.KindSet|marks))
		*field(v, 12) = uint32(len(value))
		copy(versionValue(v), value)
		atomic.AddUint32(users(v), writing)
		t.arena.used.Add(int64(logged))
		return
	}
	size := len(value)
	if free { // a value that grows keeps its place for a while
		size += size/4 + 32
	}
	t.count.Add(1)
	r, p := t.arena.alloc(roomyPrefix + versionHead + size)
	v = unsafe.Add(p, roomyPrefix)
	*addedWith(v), *room(v) = seq, uint32(size)
	fillVersion(v, seq, entry.KindSet|marks, *field(s.entry, 4), value)
	atomic.StoreUint32(field(s.entry, 4), r+roomyPrefix/unit)
}

// pageIndex finds most pages of a collection in one step. They share a token, so the trie needs a node for
// each four bits of their numbers. A page whose slot another one has taken is found in the trie.
type pageIndex []ref // atomic

func (x pageIndex) slot(k *searchKey) *ref { return &x[int(k.tag)&(len(x)-1)] }

// indexPage notes a new entry, if it is that of a page.
func (t *Table) indexPage(key []byte, e ref) {
	k := newSearchKey(key)
	if !k.page {
		return
	}
	if t.pages.Load() == nil {
		t.pages.Store(new(make(pageIndex, 1<<t.rootBits)))
	}
	atomic.StoreUint32(t.pages.Load().slot(&k), e)
}

// findPage returns the entry of a page if the index has it, else nil.
func (t *Table) findPage(k *searchKey) unsafe.Pointer {
	if x := t.pages.Load(); x != nil {
		if r := atomic.LoadUint32(x.slot(k)); r != 0 && bytes.Equal(entryKey(t.arena.at(r)), k.bytes) {
			return t.arena.at(r)
		}
	}
	return nil
}
