package coordinator

import (
	"unsafe"

	"kvstore/cluster/collection"
	"kvstore/cluster/version"
)

// Op is what a command does to one key: a pure function of the arguments, the value of the key and
// the time. A write runs at the soft primary under the key's lock. A read runs at the coordinator
// on the merged answers.
type Op struct {
	Name  string        // unique, in lower case, and stable, because messages between nodes carry it
	Write bool          // may change the key
	Run   func(c *Call) // decides the reply and the effect
	After func(c *Call) // optional, for writes: runs once Object is the updated object
	// Depends reports whether the reply or the effect depends on the value of the key; nil means
	// always. Such a write reads a quorum first if another node may have written to the key. Any
	// other write must not open a collection.
	Depends func(args [][]byte) bool
	// Protocol is the first protocol version whose nodes know this write; 0 means all. It is refused
	// with ErrOldMember while an older node is a member.
	Protocol uint16
	// Type is the type that the operation needs. It runs only for a key that does not exist or holds a
	// value of this type; None means any. WrongType replies for other keys.
	Type      Type
	WrongType func(c *Call)
	// Elements says that the operation works on the elements of a collection, which merge one by one.
	Elements bool
}

// Type is the type of the value that a key holds, as clients see it.
type Type = version.Type

// The types.
const (
	None      = version.TypeNone   // the key does not exist
	String    = version.TypeString // counters too
	Hash      = version.TypeHash
	Set       = version.TypeSet
	SortedSet = version.TypeSortedSet
	List      = version.TypeList
)

// run runs the operation, if the key holds a value of the type that it needs. Only an access to a
// collection can fail.
func (o *Op) run(c *Call) error {
	return collection.Try(func() {
		if c.shown != None {
			c.checkShown()
		}
		if t := c.Type(); o.Type != None && t != None && t != o.Type {
			o.WrongType(c)
			return
		}
		o.Run(c)
		c.noteEdits()
	})
}

// Never is the Depends of an operation that replaces whatever is there.
func Never([][]byte) bool { return false }

// name returns the operation's name as messages carry it.
func (o *Op) name() []byte { return unsafe.Slice(unsafe.StringData(o.Name), len(o.Name)) }

// Completer takes back a completed request. Complete is called exactly once, on any goroutine. It
// may be called before Submit returns.
type Completer interface {
	Complete(r *Request)
}

// Request is one operation on one key. The caller may reuse a Request; the coordinator owns it from
// Submit until Complete. Key and Args must stay valid until Submit returns. The coordinator copies
// what it needs longer.
type Request struct {
	Op     *Op
	DB     uint8
	Proto  uint8 // RESP protocol of the reply, 2 or 3
	Key    []byte
	Args   [][]byte // the whole command; Args[0] is its name
	Levels Levels
	Owner  Completer
	Client uint64 // the connection that has sent it, or 0; see Writer
	// After is the latest unanswered write of the same client to the same key, nil if there is
	// none. With After set, the request may end with ErrBehind.
	After *Request

	// Lasting says that the memory of Key and Args is never reused, so that they need not be
	// copied.
	Lasting bool
	// Paged says that the owner reads More.
	Paged bool

	track    track
	afterUse uint64 // of After's track, when this request was submitted

	Out   []byte // the reply in RESP; its memory is reused
	Err   error  // why there is no reply
	Found bool   // for reads: the key exists
	More  Pages  // the rest of a long reply, nil if Out is all
}

// effect is what a Call has decided to do to its key.
type effect uint8

const (
	effectNone effect = iota
	effectPut
	effectRemove
	effectAdd
	effectExpire
	effectEdit // of the elements or the deadline of a collection
)

// Call is one run of an Op.
type Call struct {
	Args      [][]byte
	Key       []byte
	DB        uint8
	Proto     uint8
	ClusterID uint64
	Now       int64 // Unix time in milliseconds
	MaxValue  int   // the longest value in bytes that a write may build

	// The key as a plain GET sees it. Value aliases other buffers, and must be copied to be kept.
	Exists   bool
	Counter  bool
	Value    []byte
	Deadline int64 // Unix time in milliseconds, 0 for none

	// Object has all siblings. It is empty when nothing is stored.
	Object *version.Object

	Out []byte // the operation appends its reply here, in RESP
	Buf []byte // scratch memory for building a value; reused

	Notifies EventClass // the classes of events that Notify keeps
	Events   []string   // the keyspace events that Notify has kept

	strict, settles bool // see Strict and Settle
	implied         bool // the effect is not the operation's; see writeOp.runStrict

	effect      effect
	newValue    []byte
	newDeadline int64
	delta       int64
	context     *version.Context

	shown  Type // of a key that holds a collection, else None
	opener opener
	copy   *collection.Copy // nil until the operation asks for it
	rest   *emission        // takes what Emit leaves; nil if the reply has to be whole
}

// load sets what the call sees of the key: the object as a plain GET sees it at a Unix time in
// milliseconds. buf is scratch memory.
func (c *Call) load(o *version.Object, now int64, buf []byte) {
	v := o.Value(now, buf)
	if o.Collection.Used {
		if t, deadline := o.Shown(); t.IsCollection() && !version.Expired(deadline, now) {
			v, c.shown = version.Value{Exists: true, Deadline: deadline}, t
		}
	}
	c.Object, c.Now = o, now
	c.Exists, c.Value, c.Deadline, c.Counter = v.Exists, v.Data, v.Deadline, v.Counter
}

// Type returns the type of the value that the key holds.
func (c *Call) Type() Type {
	if c.Exists {
		return max(String, c.shown)
	}
	return None
}

// Put replaces all versions that were seen by value, which may alias Buf, Args or Value.
func (c *Call) Put(value []byte, deadline int64) {
	c.effect, c.newValue, c.newDeadline = effectPut, value, deadline
}

// Remove leaves a tombstone that covers all versions that were seen.
func (c *Call) Remove() { c.effect = effectRemove }

// Add increments the key by delta as a counter, and keeps its deadline.
func (c *Call) Add(delta int64) { c.effect, c.delta = effectAdd, delta }

// Expire keeps the value and changes its deadline; 0 removes the deadline.
func (c *Call) Expire(deadline int64) {
	c.effect, c.newDeadline = effectExpire, deadline
}

// WithContext makes the effect cover ctx instead of everything that the replica holds. Values that
// the client has not seen remain as siblings. The update changes ctx to what the client has seen
// afterwards; see version.Object.Update.
func (c *Call) WithContext(ctx *version.Context) { c.context = ctx }

// Context returns the context set by WithContext, nil if there is none.
func (c *Call) Context() *version.Context { return c.context }

// Effect returns what the call has decided, for tests of operations.
func (c *Call) Effect() (put, removed, added, expired bool, value []byte, deadline, delta int64) {
	return c.effect == effectPut, c.effect == effectRemove, c.effect == effectAdd,
		c.effect == effectExpire, c.newValue, c.newDeadline, c.delta
}

// Reset clears a Call for its next use, and keeps its buffers.
func (c *Call) Reset() {
	object, out, buf := c.Object, c.Out[:0], c.Buf[:0]
	*c = Call{} // a literal with fields would be built on the stack, and copied
	c.Object, c.Out, c.Buf = object, out, buf
}
