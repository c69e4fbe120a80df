package message

import (
	"encoding/binary"
	"iter"

	"kvstore/cluster/internal/codec"
)

// The message of a journal needs the replies in its links and as riders. It has each of them once, and names their place
// the second time:
//
//	span          offset ‖ size
//	its rider     0 ‖ the ID of the request ‖ the span of the reply in the links

// Span is a place in a part of a message.
type Span struct{ At, Size int }

func (s Span) append(dst []byte) []byte { return AppendNumber(AppendNumber(dst, s.At), s.Size) }

// readSpan returns the part of whole that a span names.
func readSpan(r *codec.Reader, whole []byte) []byte {
	at, size := r.Uvarint(), r.Uvarint()
	if at > uint64(len(whole)) || size > uint64(len(whole))-at {
		r.Fail()
		return nil
	}
	return whole[at : at+size : at+size]
}

// AppendReplyAt adds a reply that the links have to a list of replies (wire.Several).
func AppendReplyAt(list []byte, request uint64, s Span) []byte {
	return s.append(binary.AppendUvarint(append(list, 0), request))
}

// RepliesIn iterates over the requests and replies of such a list, up to the first malformed one.
func RepliesIn(list, links []byte) iter.Seq2[uint64, []byte] {
	return func(yield func(uint64, []byte) bool) {
		for r := codec.NewReader(list); r.More(); {
			var reply []byte
			request := r.Uvarint()
			if request != 0 {
				reply = r.Bytes()
			} else {
				request, reply = r.Uvarint(), readSpan(&r, links)
			}
			if r.Failed() || !yield(request, reply) {
				return
			}
		}
	}
}
