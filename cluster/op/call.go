package op

import (
	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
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

	// The key as a plain GET sees it. Value aliases other buffers, and must be copied to be kept. It is
	// nil for a chunked string; see Text.
	Exists   bool
	Counter  bool
	Value    []byte
	Deadline int64 // Unix time in milliseconds, 0 for none

	// Object has all siblings. It is empty when nothing is stored.
	Object *vclock.Object

	Out []byte // the operation appends its reply here, in RESP
	Buf []byte // scratch memory for building a value; reused

	Notifies EventClass // the classes of events that Notify keeps
	Events   []string   // the keyspace events that Notify has kept

	strict, forced bool // see Strict and ForceWrite
	implied        bool // see Run.Imply
	alters         bool // see Alter
	extends        bool // see Extend
	upkeep         bool // the effect changes nothing that clients see

	effect      Effect
	newValue    []byte
	newDeadline int64
	delta       int64
	context     *vclock.Context

	shown  Type  // of a key that holds a collection, else None
	sliced int32 // bytes that Slice has fetched
	opener Opener
	copy   *collection.Copy // nil until the operation asks for it
	rest   *Emission        // takes what Emit leaves; nil if the reply has to be whole
}

// Type returns the type of the value that the key holds.
func (c *Call) Type() Type {
	if c.Exists {
		return max(String, c.shown.Seen())
	}
	return None
}

// Put replaces all versions that were seen by value, which may alias Buf, Args or Value.
func (c *Call) Put(value []byte, deadline int64) {
	c.effect, c.newValue, c.newDeadline, c.alters = Puts, value, deadline, false
}

// Alter is Put for a command that leaves the deadline as it is. That includes one which another node sets meanwhile.
func (c *Call) Alter(value []byte) {
	c.Put(value, 0)
	if c.alters = true; c.Exists {
		c.newDeadline = c.Deadline
	}
}

// Remove leaves a tombstone that covers all versions that were seen.
func (c *Call) Remove() { c.effect = Removes }

// RemoveExpired is Remove for a value that has expired. It is upkeep, which clients do not notice.
func (c *Call) RemoveExpired() { c.effect, c.upkeep = Removes, true }

// Add increments the key by delta as a counter, and keeps its deadline.
func (c *Call) Add(delta int64) {
	c.effect, c.delta, c.newValue, c.newDeadline = Adds, delta, nil, 0
	if c.Exists {
		c.newDeadline = c.Deadline
	}
}

// AlsoExpire follows Add, AddUpTo or Alter. It makes that effect change the deadline too; 0 removes it.
func (c *Call) AlsoExpire(deadline int64) { c.newDeadline, c.alters = deadline, false }

// AddUpTo is Alter for the result of an increment by any number. Where it can, it adds the difference as a counter,
// so that concurrent increments all count.
func (c *Call) AddUpTo(sum []byte) {
	var from *vclock.Object
	if c.Exists {
		from = c.Object
	}
	if rules := collection.RulesOf(c.opener); rules.Fractions && c.shown == None {
		if step := rules.StepTo(from, sum); step != nil {
			c.Add(0)
			c.newValue = step
			return
		}
	}
	c.Alter(sum)
}

// Expire keeps the value and changes its deadline; 0 removes the deadline.
func (c *Call) Expire(deadline int64) {
	c.effect, c.newDeadline = Expires, deadline
}

// WithContext makes the effect cover ctx instead of everything that the replica holds. Values that
// the client has not seen remain as siblings. The update changes ctx to what the client has seen
// afterwards; see vclock.Object.Update.
func (c *Call) WithContext(ctx *vclock.Context) { c.context = ctx }

// Context returns the context set by WithContext, nil if there is none.
func (c *Call) Context() *vclock.Context { return c.context }

// Effect returns what the call has decided, for tests of operations.
func (c *Call) Effect() (put, removed, added, expired bool, value []byte, deadline, delta int64) {
	return c.effect == Puts, c.effect == Removes, c.effect == Adds,
		c.effect == Expires, c.newValue, c.newDeadline, c.delta
}

// Strict reports whether the call runs at the leader of a strict key.
func (c *Call) Strict() bool { return c.strict }

// ForceWrite makes a strict call write its key even if it has no effect, and even if the key is absent.
// Once that is acknowledged, no earlier write can take effect any more. Other calls ignore it.
func (c *Call) ForceWrite() { c.forced = true }

// Fence returns a number that grows with each write of a strict key, also across its deletion. It is
// 0 if nothing is stored.
func (c *Call) Fence() uint64 { return uint64(c.Object.NewestDot().Time) }

// Digest returns a hash of all versions of the key, which every write changes, upkeep too. It is equal on
// equal replicas, and 0 if nothing is stored. It uses Buf.
func (c *Call) Digest() uint64 {
	if c.Object.Empty() || c.Object.NewestDot().Node == vclock.Blank {
		return 0
	}
	o := *c.Object
	o.Strict = vclock.Strict{} // a new leader is no write
	c.Buf = o.Append(c.Buf[:0])
	return vclock.DigestOf(c.Buf)
}

// Vanished returns a time that no flushed or collected write of the key exceeds, in a step of a
// transaction; see replica.Replica.Vanished.
func (c *Call) Vanished() hlc.Timestamp {
	if at, ok := c.opener.(interface{ Vanished() hlc.Timestamp }); ok {
		return at.Vanished()
	}
	return 0
}

// Past returns a time that the stored versions of the key do not exceed, and all later writes do. That
// also holds for the writes of another soft primary, whose clock may be behind.
func (c *Call) Past() hlc.Timestamp {
	return max(c.Object.NewestDot().Time, hlc.FromMillis(c.Now-hlc.MaxAhead.Milliseconds()))
}
