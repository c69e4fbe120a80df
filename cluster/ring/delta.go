package ring

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"kvstore/cluster/internal/codec"
)

// A delta describes a ring by another one, its base. Its size follows the change, not the ring. It
// builds the ring's encoding byID, with the checksum, from that of the base:
//
//	"kvdelta" | hash of the base 8, big endian | steps
//	step  length | so many new bytes | offset in the base | length to copy from there
//
// The numbers of a step are unsigned varints.
const (
	deltaMagic = "kvdelta"
	// deltaBlock is the shortest run that is copied. It is longer than a list of three replicas, so
	// that few runs occur twice.
	deltaBlock = 32
	// maxByID bounds an encoding byID, whose references have four times the size.
	maxByID = 4 * MaxEncoded
)

// ErrNoBase means that a delta refers to a ring that the receiver does not have.
var ErrNoBase = errors.New("the base of a ring's delta is unknown")

// Delta encodes r for a receiver that has base. The result is the whole ring if base is nil, or if
// that is shorter.
func (r *Ring) Delta(base *Ring) []byte {
	whole := r.Encode()
	if base == nil {
		return whole
	}
	head := binary.BigEndian.AppendUint64([]byte(deltaMagic), base.Hash())
	if delta := appendSteps(head, base.append(nil, byID), r.append(nil, byID)); len(delta) < len(whole) {
		return delta
	}
	return whole
}

// DecodeDelta decodes the output of Delta or Encode. find returns the ring with a hash, or nil.
func DecodeDelta(b []byte, find func(hash uint64) *Ring) (*Ring, error) {
	rest, isDelta := bytes.CutPrefix(b, []byte(deltaMagic))
	if !isDelta {
		return Decode(b)
	}
	in := codec.NewReader(rest)
	base := find(in.Uint64())
	if base == nil {
		return nil, ErrNoBase
	}
	from := base.append(nil, byID)
	built := make([]byte, 0, len(from)+len(b))
	for in.More() {
		built = append(built, in.Bytes()...)
		source := codec.NewReader(from)
		source.Take(in.Uvarint())
		built = append(built, source.Take(in.Uvarint())...)
		if in.Failed() || source.Failed() || len(built) > maxByID {
			return nil, fmt.Errorf("%w: step of a delta", ErrCorrupt)
		}
	}
	return decode(built, byID)
}

// appendSteps appends the steps that build to out of from.
func appendSteps(dst, from, to []byte) []byte {
	blocks := make(map[[deltaBlock]byte]int, len(from)/deltaBlock)
	for at := len(from) - deltaBlock; at >= 0; at -= deltaBlock { // the first of equal blocks begins the longest run
		blocks[[deltaBlock]byte(from[at:])] = at
	}
	for len(to) > 0 {
		fresh, at, length := findRun(blocks, from, to)
		dst = append(binary.AppendUvarint(dst, uint64(fresh)), to[:fresh]...)
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, uint64(at)), uint64(length))
		to = to[fresh+length:]
	}
	return dst
}

// findRun returns the first run of to that covers one of the blocks of from: its offsets in both, and
// its length. Without one, it returns the empty run at the end of to.
func findRun(blocks map[[deltaBlock]byte]int, from, to []byte) (inTo, inFrom, length int) {
	for ; inTo+deltaBlock <= len(to); inTo++ {
		at, found := blocks[[deltaBlock]byte(to[inTo:])]
		if !found {
			continue
		}
		for min(inTo, at) > 0 && to[inTo-1] == from[at-1] {
			inTo, at = inTo-1, at-1
		}
		for length < min(len(to)-inTo, len(from)-at) && to[inTo+length] == from[at+length] {
			length++
		}
		return inTo, at, length
	}
	return len(to), 0, 0
}
