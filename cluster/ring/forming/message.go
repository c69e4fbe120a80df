package forming

import (
	"encoding/binary"
	"errors"
	"fmt"

	"kvstore/cluster/ring"
)

// Request asks a node for its promise. If Cluster is not zero, it also asks the node to promise to
// enter no other cluster:
//
//	cluster 8 | founder 8 | void: 8 for each
//
// Integers are big endian.
type Request struct {
	Cluster uint64
	Founder ring.NodeID // the sender
	Void    []uint64    // clusters that can never be founded any more
}

// Answer is the state of a node after a request:
//
//	in 8 | cluster 8 | founder 8
type Answer struct {
	In      uint64 // the cluster that the node has entered; zero: none
	Promise Promise
}

const (
	requestHead = 16
	// AnswerSize is the length of an encoded Answer.
	AnswerSize = 24
	// maxVoid bounds a request. No more promises than nodes can be in the way.
	maxVoid = ring.MaxMembers
)

// ErrMessage is wrapped by errors about messages that cannot be decoded.
var ErrMessage = errors.New("malformed message about beginning a cluster")

// Append appends the encoded request to dst.
func (r *Request) Append(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, r.Cluster), uint64(r.Founder))
	for _, c := range r.Void {
		dst = binary.BigEndian.AppendUint64(dst, c)
	}
	return dst
}

// Decode decodes the output of Append.
func (r *Request) Decode(b []byte) error {
	if len(b) < requestHead || len(b)%8 != 0 || len(b) > requestHead+8*maxVoid {
		return fmt.Errorf("%w: request of %d bytes", ErrMessage, len(b))
	}
	*r = Request{Cluster: binary.BigEndian.Uint64(b), Founder: ring.NodeID(binary.BigEndian.Uint64(b[8:]))}
	for b = b[requestHead:]; len(b) > 0; b = b[8:] {
		r.Void = append(r.Void, binary.BigEndian.Uint64(b))
	}
	if (r.Cluster == 0) != (r.Founder == 0) {
		return fmt.Errorf("%w: cluster %x of founder %v", ErrMessage, r.Cluster, r.Founder)
	}
	return nil
}

// Append appends the encoded answer to dst.
func (a *Answer) Append(dst []byte) []byte {
	return a.Promise.Append(binary.BigEndian.AppendUint64(dst, a.In))
}

// Decode decodes the output of Append.
func (a *Answer) Decode(b []byte) error {
	if len(b) != AnswerSize {
		return fmt.Errorf("%w: answer of %d bytes", ErrMessage, len(b))
	}
	a.In = binary.BigEndian.Uint64(b)
	return a.Promise.Decode(b[8:])
}

// PromiseSize is the length of an encoded Promise.
const PromiseSize = 16

// Append appends the encoded promise to dst: cluster and founder, 8 bytes each, big endian.
func (p Promise) Append(dst []byte) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, p.Cluster), uint64(p.Founder))
}

// Decode decodes the output of Append.
func (p *Promise) Decode(b []byte) error {
	if len(b) != PromiseSize {
		return fmt.Errorf("%w: promise of %d bytes", ErrMessage, len(b))
	}
	*p = Promise{Cluster: binary.BigEndian.Uint64(b), Founder: ring.NodeID(binary.BigEndian.Uint64(b[8:]))}
	return nil
}
