package replica

import (
	"encoding/binary"
	"slices"

	"github.com/cespare/xxhash/v2"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/invariant"
)

// A proof spares a replica the lookup of the record that a write replaces, its base. The writer sends the sum that the
// key's leaf had before the write, and the head of the base. A replica whose leaf has the same sum has the same base,
// so a merge would give it the writer's record. It stores that record as it is, and takes its counts from the head.
// Any other replica loads and merges. The rule needs no order of messages, and no state for each peer.
//
//	list   for each object: length 1 | proof, which is empty if the object has none
//	proof  seal 8 | bytes | unless those are 0: sum 8 | time 8 | flags 1 | deadline | removed | field end
//
// The seal is the XOR of the leaf's sum and the Sum of the new record, so a proof holds for no other key or object.
// Numbers without a size are uvarints, and the others little endian. The flags are those of Describer.

// MaxProof bounds what one object adds to a list of proofs.
const MaxProof = 1 + 8 + 8 + 8 + 1 + 4*binary.MaxVarintLen64

// LeafStore is a Store that knows the present sum of each leaf. Other stores neither give nor take proofs.
type LeafStore interface {
	LeafSum(token uint64) (sum uint64, exact bool)
	// PrefetchWrites is Prefetcher.Prefetch for keys that are not read.
	PrefetchWrites(tokens []uint64)
}

// Prover is an Applier that merges an object of another node, and may have a proof for it; see Scratch.IsProved.
type Prover interface {
	Proof() (proof, object []byte)
}

// CutProof returns the first proof of a list, and the rest.
func CutProof(list []byte) (proof, rest []byte) {
	r := codec.NewReader(list)
	proof = r.Take(uint64(r.Byte()))
	return proof, r.Rest()
}

// HasProofs reports whether any proof of a list is not empty.
func HasProofs(list []byte) bool {
	return slices.ContainsFunc(list, func(length byte) bool { return length != 0 })
}

// Proved returns how many records the replica has stored on a proof.
func (r *Replica) Proved() uint64 { return r.proved.Load() }

// giveProof serves Scratch.ProofTo. It follows replace, unless write is nil, and precedes the store.
func (r *Replica) giveProof(s *Scratch, k Key, write []byte) {
	if s.ProofTo == nil {
		return
	}
	start := len(*s.ProofTo)
	list := append(*s.ProofTo, 0)
	if leaf, ok := r.provenLeaf(s, k, write); ok {
		list = s.appendProof(list, leaf)
		list[start] = byte(len(list) - start - 1)
	}
	*s.ProofTo = list
}

// provenLeaf returns the sum that the key's leaf has in the store, if a write can have a proof.
func (r *Replica) provenLeaf(s *Scratch, k Key, write []byte) (sum uint64, ok bool) {
	if r.leaves == nil || !isProvable(s, write) {
		return 0, false
	}
	return r.leaves.LeafSum(uint64(k.Token))
}

// appendProof appends the proof of a write to a leaf with a sum.
func (t *transition) appendProof(dst []byte, leaf uint64) []byte {
	return t.before.appendBase(binary.LittleEndian.AppendUint64(dst, leaf^t.after.Sum))
}

// readProof sets before from a proof, and returns the seal.
func (t *transition) readProof(proof []byte) (seal uint64, ok bool) {
	in := codec.NewReader(proof)
	seal = in.LittleUint64()
	t.before.readBase(&in)
	return seal, !in.Failed()
}

// isProvable reports whether a write is one record that builds on all of another. A replica may lack the horizon that
// has hidden a part of the base from the writer. A merge keeps that part.
func isProvable(s *Scratch, write []byte) bool {
	isOneRecord := write != nil && !vclock.IsPaged(write) && !vclock.IsPaged(s.raw)
	showsAll := len(s.stored) > 0 || s.isOutline && s.Found
	return isOneRecord && (s.before.Bytes == 0 || showsAll)
}

// appendBase appends what counts need to know of a record that is replaced.
func (h *Head) appendBase(dst []byte) []byte {
	if dst = binary.AppendUvarint(dst, uint64(h.Bytes)); h.Bytes == 0 {
		return dst
	}
	dst = binary.LittleEndian.AppendUint64(dst, h.Sum)
	dst = binary.LittleEndian.AppendUint64(dst, uint64(h.Newest.Time))
	dst = append(dst, (&Head{Deleted: h.Deleted, Collection: h.Collection}).flagByte())
	dst = binary.AppendUvarint(dst, uint64(h.Deadline))
	dst = binary.AppendUvarint(dst, uint64(h.Removed))
	return binary.AppendUvarint(dst, uint64(h.FieldEnd))
}

// readBase reverses appendBase.
func (h *Head) readBase(r *codec.Reader) {
	if *h = (Head{Bytes: int64(r.Uvarint())}); h.Bytes == 0 {
		return
	}
	h.Sum, h.Newest.Time = r.LittleUint64(), hlc.Timestamp(r.LittleUint64())
	h.setFlags(r.Byte())
	h.Deadline, h.Removed, h.FieldEnd = int64(r.Uvarint()), uint32(r.Uvarint()), int64(r.Uvarint())
}

// loadProved takes the place of a load if a proof holds, and reports that. sent is memory for the object. The caller
// holds the key's lock.
func (r *Replica) loadProved(s *Scratch, k Key, p Prover, sent *vclock.Object) bool {
	if !r.holdsProof(s, k, p, sent) || invariant.Enabled && !r.checkProof(k, &s.before) {
		return false
	}
	s.stored, s.isOutline, s.isProved = s.stored[:0], true, true
	if s.Found = s.before.Bytes != 0; s.Found {
		s.expiry = s.before.expiry()
	}
	return true
}

// holdsProof reports whether a merge would store the object of a proof as it is. s.before is the base then.
func (r *Replica) holdsProof(s *Scratch, k Key, p Prover, sent *vclock.Object) bool {
	proof, object := p.Proof()
	if len(proof) == 0 || r.leaves == nil {
		return false
	}
	s.begin(k)
	seal, ok := s.readProof(proof)
	if !ok {
		return false
	}
	leaf, exact := r.leaves.LeafSum(uint64(k.Token))
	if !exact || seal != leaf^sumOf(xxhash.Sum64(s.key), object) {
		return false
	}
	return r.takesBase(k, &s.before) && sent.Decode(object) == nil && r.takesWhole(k, sent)
}

// takesBase reports whether the writer's head of a base describes the local record, which has the same Sum.
func (r *Replica) takesBase(k Key, base *Head) bool {
	isFlushed := base.Bytes != 0 && base.Newest.Time <= r.flushed.of(k.DB) // it counts as no key here
	return !isFlushed && !r.paged.mayHave(k.Token, base)
}

// takesWhole reports whether a merge would drop no part of an object.
// The horizon also bars a late message. It can meet the sum that it expects again, once the deletion of its key is
// collected.
func (r *Replica) takesWhole(k Key, sent *vclock.Object) bool {
	if len(sent.Siblings) == 0 || sent.Paged() {
		return false
	}
	return r.takesTimes(k, sent.Siblings[0].Time, sent.Oldest())
}

// takesTimes is takesWhole for an object of one record. written is the time of its first sibling that has to follow
// the horizon, and oldest its vclock.Object.Oldest.
func (r *Replica) takesTimes(k Key, written, oldest hlc.Timestamp) bool {
	return written > r.outdated(k.Token) && oldest > r.flushed.of(k.DB)
}

// checkProof compares the base of a proof with the local record. It returns false if it cannot read that at once. The
// build with invariants then waits for the record as if there were no proof, so it uses no proof unchecked.
func (r *Replica) checkProof(k Key, base *Head) bool {
	s := r.borrow()
	defer r.giveBack(s)
	if !r.loadHead(s, k) {
		return false
	}
	s.Buf = s.before.appendBase(s.Buf[:0])
	held := len(s.Buf)
	s.Buf = base.appendBase(s.Buf)
	invariant.Check(slices.Equal(s.Buf[:held], s.Buf[held:]) && !vclock.IsPaged(s.raw), "replica: a proof holds for another record")
	return true
}

// loadHead sets s.before to the head of a stored record, and reports whether it could read that at once.
func (r *Replica) loadHead(s *Scratch, k Key) bool {
	if ready, err := r.loadFor(s, k, false, false); !ready || err != nil {
		return false
	}
	if !s.isOutline {
		s.before.peekSum(s.key, s.raw, xxhash.Sum64(s.key))
	}
	return true
}
