package consensus

import (
	"cmp"
	"encoding/binary"

	"kvstore/cluster/ring"
)

// In a request with flagDeltas, and in its answer, a ring may be a delta (ring.Ring.Delta). Decoding
// restores the whole ring, so no rule of the register knows of deltas.
//
// The delta of a request refers to the ring before it. An acceptor that lacks that base does nothing,
// and gets the request again with a delta from its own ring. It asks for that by
//
//	noBase 1 | hash of its ring 8, or 0
//
// The delta of an answer refers to the ring of the request, or else to the request's Base.
const noBase = 6 // follows the verdicts

// bases returns the ring with a hash, or nil.
type bases = func(hash uint64) *ring.Ring

func noBases(uint64) *ring.Ring { return nil }

// encodeDelta is Encode for an acceptor that has the ring from, which may be nil.
func (r Request) encodeDelta(from *ring.Ring, recent *ring.Recent) []byte {
	var delta []byte
	if r.Ring != nil {
		delta, r.Ring = recent.Delta(r.Ring, from), nil
	}
	b := r.Encode()
	b[1] |= flagDeltas
	return append(b, delta...)
}

// encodeDelta is Encode for the proposer of a request.
func (a Answer) encodeDelta(to *Request, recent *ring.Recent) []byte {
	var delta []byte
	if a.Ring != nil {
		delta, a.Ring = recent.Delta(a.Ring, cmp.Or(to.Ring, recent.Find(to.Base.Hash))), nil
	}
	return append(a.Encode(), delta...)
}

func encodeNoBase(own *ring.Ring) []byte {
	var hash uint64
	if own != nil {
		hash = own.Hash()
	}
	return binary.BigEndian.AppendUint64([]byte{noBase}, hash)
}

func decodeNoBase(b []byte) (hash uint64, is bool) {
	if len(b) != 1+8 || b[0] != noBase {
		return 0, false
	}
	return binary.BigEndian.Uint64(b[1:]), true
}
