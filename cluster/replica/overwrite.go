package replica

import "kvstore/cluster/vclock"

// A write that replaces a string needs its version, its size and its sum, and the head in a table has those. So such a
// task gets a bare outline: the object without its value (vclock.Object.Omitted). If it needs the value after all, it
// fails with vclock.ErrOutline, and runs again on the record. An outline cannot be encoded, so none is stored or sent.

// HeadGetter is a Store that can read the head of a record without its value.
type HeadGetter interface {
	// GetHead appends the head to dst, or nothing if the key has no record. known is false if only Get can tell.
	GetHead(dst, key []byte, wait bool) (head []byte, known, ready bool)
}

// Replacer is an Applier that is likely to replace the value without a look at it.
type Replacer interface {
	MayReplace() bool
}

func mayReplace(t Applier) bool {
	r, ok := t.(Replacer)
	return ok && r.MayReplace()
}

// loadFor is load that leaves a bare outline in s.Object where it can, unless whole is set.
func (r *Replica) loadFor(s *Scratch, k Key, block, whole bool) (ready bool, err error) {
	if whole || r.headGetter == nil {
		return r.load(s, k, block)
	}
	r.countLoad()
	s.begin(k)
	head, known, ready := r.headGetter.GetHead(s.stored[:0], s.key, block)
	switch s.stored = head[:0]; {
	case !ready:
		return false, nil
	case known && len(head) == 0:
		return true, nil
	case known && s.takeOutline(head):
		r.applyHorizons(s, k)
		return true, nil
	}
	return r.read(s, k, block)
}

// readOutline reads the outline of the record of s.key, and reports whether it has one. It may wait for the disk.
func (r *Replica) readOutline(s *Scratch) bool {
	if r.headGetter == nil {
		return false
	}
	head, known, _ := r.headGetter.GetHead(nil, s.key, true)
	return known && s.takeOutline(head)
}

// takeOutline takes the outline of a head for the object, and reports whether the head has one.
func (s *Scratch) takeOutline(head []byte) bool {
	h := &s.before
	if !h.decode(s.key, head) || len(h.outline) == 0 {
		return false
	}
	outline := h.outline
	if outline[0] == plainOutline {
		outline = vclock.AppendPlainOutline(head[len(head):], h.Newest, h.Deadline)
	}
	s.isOutline = s.Object.DecodeOutline(outline, int(h.Bytes)-len(s.key))
	s.Found = s.isOutline
	return s.isOutline
}
