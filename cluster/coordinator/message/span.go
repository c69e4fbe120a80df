package message

import (
	"encoding/binary"
	"iter"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/replica"
	"kvstore/cluster/rpc/wire"
)

// The message of a journal needs the replies in its links and as riders. It has each of them once, and names their place
// the second time. Release 0.9.0 does the same for early effects, which are in the record too:
//
//	span          offset ‖ size
//	its entry     the flag inList ‖ 0 ‖ no key ‖ the span of further entries in the list
//	its rider     0 ‖ the ID of the request ‖ the span of the reply in the links

// inList is the flag of an entry with a span.
const inList wire.Flags = 1 << 7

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

// Entries reads a list of entries, and those that its spans name.
type Entries struct {
	list         []byte
	outer, inner codec.Reader
}

// EntriesIn returns the reader of a list.
func EntriesIn(list []byte) Entries { return Entries{list: list, outer: codec.NewReader(list)} }

// More reports whether Read has a further entry.
func (e *Entries) More() bool { return !e.Failed() && (e.inner.More() || e.outer.More()) }

// Failed reports whether an entry was malformed.
func (e *Entries) Failed() bool { return e.outer.Failed() || e.inner.Failed() }

// Read is ReadEntry. A span is not empty, and has no further span.
func (e *Entries) Read() (flags wire.Flags, key replica.Key, object []byte) {
	if !e.inner.More() {
		if flags, key, object = ReadEntry(&e.outer); flags != inList {
			return flags, key, object
		}
		span := codec.NewReader(object)
		e.inner = codec.NewReader(readSpan(&span, e.list))
	}
	if flags, key, object = ReadEntry(&e.inner); flags == inList {
		e.inner.Fail()
	}
	return flags, key, object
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
