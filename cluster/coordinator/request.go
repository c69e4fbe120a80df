package coordinator

import (
	"unsafe"

	"kvstore/cluster/op"
)

// Completer takes back a completed request. Complete is called exactly once, on any goroutine. It
// may be called before Submit returns.
type Completer interface {
	Complete(r *Request)
}

// Sender is the client of a request.
type Sender interface {
	// HasLeft reports whether the client may have given up while this process stood still, which it has
	// done so many times. Its writes then end with ErrTimeout. Any goroutine may call it, under any lock.
	HasLeft(pauses uint64) bool
	// HasClosed reports whether the client has closed its connection. It may be called like HasLeft.
	HasClosed() bool
}

// Request is one operation on one key. The caller may reuse a Request; the coordinator owns it from
// Submit until Complete. Key and Args must stay valid until Submit returns. The coordinator copies
// what it needs longer.
type Request struct {
	Op     *op.Op
	DB     uint8
	Proto  uint8 // RESP protocol of the reply, 2 or 3
	Key    []byte
	Args   [][]byte // the whole command; Args[0] is its name
	Levels op.Levels
	Owner  Completer
	Client uint64 // the connection that has sent it, or 0; see Writer
	Sender Sender // nil if the request runs whatever becomes of its client
	// After is the latest unanswered write of the same client to the same key, nil if there is
	// none. With After set, the request may end with ErrBehind.
	After *Request

	// Lasting says that the memory of Key and Args is never reused, so that they need not be
	// copied.
	Lasting bool
	// Paged says that the owner reads More.
	Paged bool

	levels    op.Levels // Levels, or those that its keys need
	submitted int64     // Uptime, of a write
	track     track
	afterUse  uint64 // of After's track, when this request was submitted

	Out   []byte   // the reply in RESP; its memory is reused
	Err   error    // why there is no reply
	Found bool     // for reads: the key exists
	More  op.Pages // the rest of a long reply, nil if Out is all
}

// nameOf returns the name of an operation as messages carry it.
func nameOf(o *op.Op) []byte { return unsafe.Slice(unsafe.StringData(o.Name), len(o.Name)) }

// lends reports whether arguments are those of the request, and need no copy. Others are a copy already,
// whose memory is used again.
func (r *Request) lends(args [][]byte) bool {
	return r.Lasting && len(args) > 0 && &args[0] == &r.Args[0]
}
