package replica

import (
	"bytes"
	"encoding/binary"
	"errors"

	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
	"kvstore/storage/key"
)

// A request for the elements of a key is
//
//	request  pair of the operation (1 byte) and the engine key | ranges | part, for opMerge
//	ranges   count 2 | pair of the bounds, for each
//
// A pair has the layout of one of vclock.Elements. Integers are big endian.
const (
	// opSplit asks for the pieces of one range. The answer: ranges, a digest (8) for each, and 1 if
	// they cannot be divided further, else 0.
	opSplit = 1
	// opDigests asks for the digest (8) of each range.
	opDigests = 2
	// opRead asks for the elements of the ranges. The answer is a pair: the key from which to
	// continue, empty at the end, and a part.
	opRead = 3
	// opMerge brings a part. The answer is empty.
	opMerge = 4
	// opHorizon asks for the horizon (8) of the key's partition.
	opHorizon = 5

	// The rest is for strict objects, of which opSplit answers nothing outside of a session. In a session,
	// its id (8) follows the operation.

	// opPin begins a session whose opSplit and opRead see one snapshot. The answer is the head.
	opPin = 6
	// opStage brings the part that replaces the ranges, and opBuild the next part of all elements.
	opStage = 7
	opBuild = 8
	// opInstall brings the head, and ends the session. The answer is empty, or 1 for ErrGap.
	opInstall = 9
	// opEnd ends a session.
	opEnd = 10

	// awaited is a bit of the operation that stands for MergeRule.Awaited.
	awaited = 0x80
)

// Awaited returns a Peer that merges with MergeRule.Awaited.
func Awaited(peer Peer) Peer {
	return func(request []byte) ([]byte, error) {
		request = bytes.Clone(request)
		op, _, _ := vclock.Elements(request).Cut()
		op[0] |= awaited
		return peer(request)
	}
}

var errMalformed = errors.New("malformed message about the elements of a collection")

func appendRequest(op byte, k Key, ranges []collection.Range) []byte {
	return appendRanges(vclock.Elements(nil).Append([]byte{op}, key.AppendUser(nil, uint64(k.Token), k.DB, k.Name)), ranges)
}

func appendRanges(dst vclock.Elements, ranges []collection.Range) []byte {
	dst = binary.BigEndian.AppendUint16(dst, uint16(len(ranges)))
	for _, r := range ranges {
		dst = dst.Append(r.From, r.To)
	}
	return dst
}

func cutRanges(b []byte) (ranges []collection.Range, rest vclock.Elements, ok bool) {
	if len(b) < 2 {
		return nil, nil, false
	}
	rest = b[2:]
	for range binary.BigEndian.Uint16(b) {
		var r collection.Range
		if r.From, r.To, rest = rest.Cut(); r.From == nil {
			return nil, nil, false
		}
		ranges = append(ranges, r)
	}
	return ranges, rest, true
}

// Use is the role that a request gives to the copy that serves it.
type Use uint8

// The elements go from the source to the target.
const (
	AsSource Use = iota
	AsTarget
)

// ParseRequest returns the key of a request for ServeElements, and what it does with it.
func ParseRequest(request []byte) (k Key, use Use, err error) {
	op, at, _ := vclock.Elements(request).Cut()
	if k, err = KeyOf(at); err != nil || len(op) != 1 && len(op) != 1+8 || !key.IsOfClients(k.DB) {
		return k, use, errMalformed
	}
	if op := op[0] &^ awaited; op == opMerge || op == opDigests || op >= opStage && op <= opInstall {
		use = AsTarget
	}
	return k, use, nil
}

// MergeOf returns a request that brings a third replica the part which a request or its answer has carried. It returns
// nil if there is none, or if it is strict.
func MergeOf(request, answer []byte) []byte {
	k, _, err := ParseRequest(request)
	switch op, _, _ := vclock.Elements(request).Cut(); {
	case err != nil || len(op) != 1:
	case op[0] == opMerge:
		return request
	case op[0] == opRead:
		_, part, _ := vclock.Elements(answer).Cut()
		return append(appendRequest(opMerge, k, nil), part...)
	}
	return nil
}

// ServeElements answers a request of another replica's Pull or Push. It may block.
func (r *Replica) ServeElements(request []byte, rule MergeRule) (answer []byte, err error) {
	k, _, err := ParseRequest(request)
	op, _, rest := vclock.Elements(request).Cut()
	if err == nil && op[0]&awaited != 0 {
		op, rule.Awaited = append([]byte{op[0] &^ awaited}, op[1:]...), true
	}
	ranges, part, ok := cutRanges(rest)
	switch {
	case err != nil || !ok || op[0] < opSplit || op[0] > opEnd || op[0] > opHorizon && len(op) == 1 || op[0] == opSplit && len(ranges) != 1:
		return nil, errMalformed
	case len(op) > 1:
		return r.serveSession(binary.BigEndian.Uint64(op[1:]), op[0], k, ranges, part, rule)
	case op[0] == opMerge:
		return nil, r.storePart(k, part, rule, nil)
	case op[0] == opHorizon:
		return binary.BigEndian.AppendUint64(nil, uint64(r.collected(k.Token))), nil
	}
	v := r.NewView(k)
	defer v.Close()
	o, err := v.Load()
	if op[0] == opDigests && err != nil && r.corrupt(err) {
		return make([]byte, 8*len(ranges)), nil // a target without its head needs all elements
	}
	if err != nil || op[0] == opSplit && o.Term != 0 {
		return nil, err
	}
	err = collection.Try(func() { answer = describe(v.Collection(o), op[0], ranges) })
	return answer, v.Check(err)
}

// describe answers a request that reads.
func describe(c *collection.Copy, op byte, ranges []collection.Range) (answer []byte) {
	var end []byte
	switch op {
	case opRead:
		part, next := c.Read(ranges)
		return vclock.Elements(nil).Append(next, part)
	case opSplit:
		pieces, leaves := c.Split(ranges[0])
		if ranges, answer, end = pieces, appendRanges(nil, pieces), []byte{0}; leaves {
			end[0] = 1
		}
	}
	for _, r := range ranges {
		answer = binary.BigEndian.AppendUint64(answer, c.Digest(r))
	}
	return append(answer, end...)
}
