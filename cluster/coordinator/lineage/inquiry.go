package lineage

import (
	"encoding/binary"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/op"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// These operations change no value. The code that runs operations does their work.
var (
	// Inquire replies with the State of its key, which a quorum then holds. It gives a strict key a version that
	// bars all names up to a time; see InquiryArgs.
	Inquire = &op.Op{Name: "inquire", Write: true, Run: func(*op.Call) {}}
	// Sign is the last step of a named transaction. It adds the signature in its argument to the link of its key,
	// which it writes again if the program has not. It replies only if it cannot.
	Sign = &op.Op{Name: "sign", Write: true, Run: func(*op.Call) {}}
)

// InquiryArgs returns the arguments of Inquire.
func InquiryArgs(bars hlc.Timestamp) [][]byte {
	return [][]byte{binary.BigEndian.AppendUint64(nil, uint64(bars))}
}

// BarredBy returns the time in the arguments of Inquire.
func BarredBy(args [][]byte) hlc.Timestamp {
	if len(args) == 0 {
		return 0
	}
	r := codec.NewReader(args[0])
	return hlc.Timestamp(r.Uint64())
}

// State is what an inquiry has found.
//
//	1 if it was strict, else 0 ‖ horizon (8) ‖ context ‖ stamps
type State struct {
	// Strict says that a barred write can take no effect any more.
	Strict  bool
	Context vclock.Context

	horizon  hlc.Timestamp
	versions []stamp // the key has these, and all that they have replaced
}

// AppendState appends the state of an object. Versions up to the horizon may have vanished without a successor.
func AppendState(dst []byte, o *vclock.Object, horizon hlc.Timestamp, strict bool) []byte {
	if dst = append(dst, 0); strict {
		dst[len(dst)-1] = 1
	}
	if dst = appendContext(binary.BigEndian.AppendUint64(dst, uint64(horizon)), &o.Context); o.Term != 0 {
		return versionOf(o).append(dst)
	}
	for i := range o.Siblings {
		dst = stampOf(o.Siblings[i].Dot).append(dst)
	}
	for _, e := range o.Context.Entries { // a write may have covered them after it was sent
		dst = stampOf(e).append(dst)
	}
	return dst
}

// ReadState decodes a state.
func ReadState(b []byte) (s State, ok bool) {
	r := codec.NewReader(b)
	s = State{Strict: r.Byte() == 1, horizon: hlc.Timestamp(r.Uint64()), Context: readContext(&r)}
	for r.More() {
		s.versions = append(s.versions, readStamp(&r))
	}
	return s, !r.Failed()
}

// IsOlderThan reports whether the key has no version after a time. Judge needs no links then.
func (s *State) IsOlderThan(t hlc.Timestamp) bool {
	for _, v := range s.versions {
		if v.Time > t {
			return false
		}
	}
	return true
}
