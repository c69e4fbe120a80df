package reread

import (
	"time"

	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/budget"
	"kvstore/storage/vary"
)

const (
	// maxInlineBytes bounds the records that an event loop reads for a run or a question.
	maxInlineBytes = 4 * op.Large
	// longValue is the length from which the version of a string leaves its bytes out. Shorter ones have no outline.
	longValue = op.Large / 2
)

// level is what a run promises about its reads.
type level uint8

const (
	belowMajority level = iota
	atMajority
	linearizable
)

// query is what all reads of a run have in common.
type query struct {
	v        *quorum.View
	now      int64 // Unix time in milliseconds
	level    level
	mayBlock bool
}

// copyReader reads keys of the local copy, one after another. It is the op.Opener of their steps.
type copyReader struct {
	c     *Coordinator
	group *replica.Group
	s     replica.Scratch
	call  op.Run
	query
	key    replica.Key
	loaded int // bytes
}

func (c *Coordinator) readerFor(q query) *copyReader {
	r := c.readers.Get().(*copyReader)
	r.query, r.loaded = q, 0
	return r
}

func (r *copyReader) release() {
	if r.query, r.key, r.call = (query{}), (replica.Key{}), (op.Run{}); !r.s.Oversized() {
		r.c.readers.Put(r)
	}
}

// position returns this node's place among the replicas of a key, or -1 if its copy does not count.
func (r *copyReader) position(t ring.Token) int {
	node, p := r.c.node, r.v.Ring.PartitionOf(t)
	if r.v.Local[p] < 0 || node.Owner.Lacks(p) != 0 || !node.Votes(p) {
		return -1
	}
	return int(r.v.Local[p])
}

// load reads a key, and returns a hash of its version; 0 if it has no record. It fails if this copy cannot confirm
// that. Of a long string it may read only the outline.
func (r *copyReader) load(k replica.Key) (version uint64, err error) {
	if r.awaitsEffect(k.Token) { // first, because the effect is stored before that ends
		return 0, errNeedsClaims
	}
	ready, err := r.group.Load(&r.s, k, false)
	if ready = ready || r.c.node.Options.Replica.TryOutline(&r.s, k); !ready && r.mayBlock {
		ready, err = r.group.Load(&r.s, k, true)
	}
	r.s.MayBlock = r.mayBlock
	r.key, r.loaded = k, r.loaded+len(r.s.Stored())
	switch {
	case !ready, !r.mayBlock && r.loaded > vary.RereadBytes.Or(maxInlineBytes):
		return 0, errWouldWait
	case err != nil, r.position(k.Token) < 0, r.c.node.View().Epoch != r.v.Epoch, !r.isDecided():
		return 0, errNeedsClaims
	}
	return r.version(), nil
}

// version is message.RecordDigest, but equal for a long string and its outline.
func (r *copyReader) version() uint64 {
	o := &r.s.Object
	if len(o.Siblings) != 1 || o.Collection.Used || len(o.Siblings[0].Value)+o.Omitted < longValue {
		return message.RecordDigest(&r.s)
	}
	bare, sibling := *o, o.Siblings[0]
	sibling.Value = nil
	bare.Siblings, bare.Omitted = []vclock.Sibling{sibling}, 0
	return bare.Digest()
}

// awaitsEffect reports whether a transaction may have stored effects on other keys, and not yet on this one.
func (r *copyReader) awaitsEffect(t ring.Token) bool {
	defer r.group.Unlock()
	return !r.group.TryLock(t) || r.c.writes.HasUnstoredEffects(t) || r.c.node.HasPendingEffect(t)
}

// isDecided reports whether the loaded record counts at the level of the run without a leader.
func (r *copyReader) isDecided() bool {
	node, o := r.c.node, &r.s.Object
	switch {
	case r.level == belowMajority:
		return o.Term == 0 && !node.HasStrictPrefix(r.key.Name)
	case o.Term == 0: // no journal covers its writes
		return o.Empty() || r.level != linearizable
	}
	_, deadline := o.Shown()
	return node.Vouches(r.key.Token, o) && (deadline == 0 || !node.MayHaveExpired(o, max(r.now, node.Millis(time.Now()))))
}

// run is load, and runs a step on the key. A large value is not worth reading again for each round.
func (r *copyReader) run(k replica.Key, s *op.Step) (version uint64, err error) {
	if version, err = r.load(k); err != nil {
		return 0, err
	}
	if isLarge := r.s.Object.Omitted > 0 || len(r.s.Stored()) > op.Large; isLarge && !s.Op.Outline {
		return 0, errNeedsClaims
	}
	c := &r.call
	c.Call = op.Call{Args: s.Args, Key: s.Key, DB: s.DB, Proto: s.Proto, ClusterID: r.v.Ring.ClusterID, Out: c.Out[:0], Buf: c.Buf[:0]}
	c.Load(&r.s.Object, r.now, r.s.Buf[:0])
	c.OpenWith(r, nil)
	began := s.StartTiming(&r.s.Object, len(r.s.Stored()))
	err = c.Do(s.Op)
	s.EndTiming(began)
	if _, waits := err.(*replica.Wait); waits {
		return 0, errWouldWait
	} else if err != nil || c.Does() != op.NoEffect {
		return 0, errNeedsClaims
	}
	s.Out, s.Found = append(s.Out, c.Out...), c.Exists
	return version, nil
}

// Collection implements op.Opener. If the key is written meanwhile, the step fails at a page that does not match.
func (r *copyReader) Collection(o *vclock.Object) *collection.Copy {
	return r.c.node.Options.Replica.Collection(&r.s, r.key, o, nil)
}

// Flushed implements op.Flusher.
func (r *copyReader) Flushed() hlc.Timestamp { return r.c.node.Options.Replica.Horizon(r.key.DB) }

// ReadOmitted implements op.Outliner.
func (r *copyReader) ReadOmitted(outline *vclock.Object, beforeEnd, n int) ([]byte, error) {
	return r.c.node.Options.Replica.ReadOmitted(r.key, outline, beforeEnd, n)
}

// Vanished serves op.Call.Vanished. It matters only for a missing key, and then only the soft primary can tell.
func (r *copyReader) Vanished() hlc.Timestamp {
	if !r.call.Exists {
		collection.Require(errNeedsClaims)
	}
	return 0
}

// Reserve implements op.Reserver. A transaction can wait for the memory of a large reply.
func (r *copyReader) Reserve(bytes int) error {
	if bytes > op.Large {
		return errNeedsClaims
	}
	return budget.TryReserve(bytes)
}
