package replog

import (
	"encoding/binary"
	"iter"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/recycle"
)

// Name names the write of a client. It has a timestamp of the client's node, and the low half of that node's id.
type Name struct {
	Time hlc.Timestamp
	By   uint32
}

// Signature says that an entry has the effects of a named write.
//
//	time (8) ‖ by (4) ‖ request (uvarint) ‖ kind (uvarint) ‖ reply
//
// Fixed numbers are big endian. The kind is 0 for a bar, 1 without a reply, and otherwise 2 plus the length of the reply.
type Signature struct {
	Name
	// Request is the id under which the client's node waits, if that node may answer as soon as it knows of the commit. Else it is 0.
	Request uint64
	// Reply is nil if the entry does not keep it.
	Reply []byte

	isBar bool // the write must not run any more; see Run.Inquire
}

const (
	kindBar = iota
	kindBare
	kindReply
)

// Signatures are those of one entry. The zero value has none.
type Signatures struct {
	encoded  []byte
	earliest hlc.Timestamp
}

// Add adds a copy of a signature.
func (s *Signatures) Add(sign Signature) {
	if s.IsEmpty() || sign.Time < s.earliest {
		s.earliest = sign.Time
	}
	kind := uint64(kindReply + len(sign.Reply))
	if sign.isBar {
		kind = kindBar
	} else if sign.Reply == nil {
		kind = kindBare
	}
	b := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(s.encoded, uint64(sign.Time)), sign.By)
	s.encoded = recycle.Append(appendNumbers(b, sign.Request, kind), sign.Reply)
}

// Encoded returns all of them. The result is valid until the next change.
func (s *Signatures) Encoded() []byte { return s.encoded }

// AddEncoded adds a copy of a result of Encoded.
func (s *Signatures) AddEncoded(encoded []byte) {
	for sign := range signaturesIn(encoded) {
		s.Add(sign)
	}
}

// IsEmpty reports whether there are none.
func (s *Signatures) IsEmpty() bool { return len(s.encoded) == 0 }

// Reset removes all signatures, and keeps their memory if that is small.
func (s *Signatures) Reset() {
	if !s.IsEmpty() {
		s.encoded = recycle.Release(s.encoded)
	}
}

// signaturesIn iterates over encoded signatures, up to the first malformed one.
func signaturesIn(encoded []byte) iter.Seq[Signature] {
	return func(yield func(Signature) bool) {
		for in := codec.NewReader(encoded); in.More(); {
			s := Signature{Name: Name{hlc.Timestamp(in.Uint64()), in.Uint32()}, Request: in.Uvarint()}
			kind := in.Uvarint()
			if s.isBar = kind == kindBar; kind >= kindReply {
				s.Reply = in.Take(kind - kindReply)
			}
			if in.Failed() || !yield(s) {
				return
			}
		}
	}
}

// isMostlyReplies reports whether the replies of some signatures are longer than all the rest.
func isMostlyReplies(encoded []byte) bool {
	replies := 0
	for s := range signaturesIn(encoded) {
		replies += len(s.Reply)
	}
	return 2*replies > len(encoded)
}

// withoutReplies returns a copy of some signatures that answers nobody.
func withoutReplies(encoded []byte) []byte {
	var bare Signatures
	for s := range signaturesIn(encoded) {
		bare.Add(Signature{Name: s.Name, isBar: s.isBar})
	}
	return bare.encoded
}

// signaturesOf returns the encoded signatures in the data of an entry.
func signaturesOf(data []byte) []byte {
	if len(data) == 0 || data[0]&^runFlags != formSignedRun && data[0] != formReplies {
		return nil
	}
	in := codec.NewReader(data[1:])
	return in.Bytes()
}
