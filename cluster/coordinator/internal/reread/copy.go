package reread

import (
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/internal/judge"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/flush"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/budget"
	"kvstore/storage/invariant"
	"kvstore/storage/recycle"
	"kvstore/storage/vary"
)

const (
	// maxInlineBytes bounds the records that an event loop reads for a run or a question.
	maxInlineBytes = 4 * op.Large
	// maxReply bounds one value that a step reads whole, and the results in one answer. A transaction can wait for
	// the memory of more, and reads it only once.
	maxReply = 4 * op.Large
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
	// inOneBatch says that the program only reads, and that a replica stores all writes of one transaction to its
	// keys in one batch.
	inOneBatch bool
	isAnyCopy  bool // one replica is the quorum
	agreement  ring.Agreement
}

// isLogged reports whether a database has replicated logs.
func (q *query) isLogged(db uint8) bool { return replica.IsLogged(q.agreement, db) }

// promise returns what a copy has to be good for. Strict keys are linearizable at any majority.
func (q *query) promise() judge.Promise {
	switch {
	case q.level != belowMajority:
		return judge.Linearizable
	case q.isAnyCopy && q.inOneBatch:
		return judge.SomeValue
	}
	return judge.Committed
}

// needs returns the position behind the last write of a key, as far as a reply has to wait for that. The store of a log
// has only what is committed.
func (c *Coordinator) needs(a ring.Agreement, k *replica.Key) flush.Position {
	if replica.IsLogged(a, k.DB) {
		return flush.None
	}
	return c.node.Options.Flusher.Of(uint64(k.Token))
}

// copyReader reads keys of the local copy, one after another. It is the op.Opener of their steps.
type copyReader struct {
	c     *Coordinator
	group *replica.Group
	s     replica.Scratch
	call  op.Run
	query
	key     replica.Key
	loaded  int // bytes of records
	replied int // bytes of results
	// keepsLocks says that the reader still has the locks of all keys that it has read. So it has read them at one moment.
	keepsLocks bool
	metDisk    bool
	warmed     int // keys that are read ahead

	tokens [prefetchKeys]uint64 // here, because they would escape to the heap

	versions []keyVersion // that an answer has told
	step     op.Step      // of a question
	answer   wire.Message
}

func (c *Coordinator) readerFor(q query) *copyReader {
	r := c.readers.Get().(*copyReader)
	r.query, r.loaded, r.replied, r.keepsLocks = q, 0, 0, !q.mayBlock
	r.metDisk, r.warmed, r.agreement = false, 0, c.node.Options.AgreementOf(q.v.Ring)
	return r
}

func (r *copyReader) release() {
	r.group.Unlock()
	clear(r.versions)
	r.query, r.key, r.versions = query{}, replica.Key{}, r.versions[:0]
	if clear(r.step.Args[:cap(r.step.Args)]); cap(r.step.Args) > inflight.FewKeys {
		r.step.Args = nil
	}
	r.call, r.step.Key = op.Run{Call: op.Call{Out: r.call.Out}}, nil
	if !r.s.Oversized() && cap(r.call.Out)+cap(r.step.Out)+cap(r.answer.Body) <= inflight.MaxKept {
		r.c.readers.Put(r)
	}
}

// position returns this node's place among the replicas of a key, or -1 if other copies are better.
func (r *copyReader) position(t ring.Token) int {
	pos := int(r.v.Local[r.v.Ring.PartitionOf(t)])
	if pos >= 0 && judge.Judge(judge.BeforeLoad(r.c.node, r.v, t), judge.Linearizable) == judge.Abstains {
		return -1
	}
	return pos
}

// load reads a key, and returns a hash of its version; 0 if it has no record. It fails if this copy cannot confirm
// that. Unless whole is set, it may read only the outline of a long string.
func (r *copyReader) load(k replica.Key, whole bool) (version uint64, err error) {
	doubts, ok := r.beforeLoad(k)
	if !ok {
		return 0, errNeedsClaims
	}
	ready, err := r.group.Load(&r.s, k, false)
	if !ready && r.c.node.Options.Replica.TryOutline(&r.s, k) {
		ready = !whole || r.s.Object.Omitted > maxReply
	}
	if !ready && r.mayBlock {
		invariant.Check(!r.keepsLocks, "reread: the disk is read under locks")
		r.metDisk = true
		ready, err = r.group.Load(&r.s, k, true)
	}
	r.s.MayBlock = r.mayBlock
	r.key, r.loaded = k, r.loaded+len(r.s.Stored())
	switch {
	case !ready, !r.mayBlock && r.loaded > vary.RereadBytes.Or(maxInlineBytes):
		return 0, errWouldWait
	case err != nil, r.position(k.Token) < 0, r.c.node.View().Epoch != r.v.Epoch:
		return 0, errNeedsClaims
	case judge.Judge(doubts|r.afterLoad(), r.promise()) != judge.Answers, !r.showsUnfinishedWrites():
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

// beforeLoad is judge.BeforeLoad under the lock of the key, so that no batch is half stored. The effects under a claim
// are pending too. ok is false if long work holds the key.
func (r *copyReader) beforeLoad(k replica.Key) (doubts judge.Doubts, ok bool) {
	t := k.Token
	if r.keepsLocks = r.keepsLocks && r.inOneBatch && r.group.TryLock(t); !r.keepsLocks {
		r.group.Unlock()
		defer r.group.Unlock()
	}
	if ok = r.keepsLocks || r.group.TryLock(t); r.isLogged(k.DB) {
		doubts = judge.OfLog(r.c.node, r.v, t)
	}
	return doubts | judge.PendingEffect.If(r.c.writes.HasUnstoredEffects(t)) | judge.BeforeLoad(r.c.node, r.v, t), ok
}

// afterLoad returns the doubts about the loaded record.
func (r *copyReader) afterLoad() (doubts judge.Doubts) {
	node, o := r.c.node, &r.s.Object
	if !r.isLogged(r.key.DB) {
		doubts = judge.AfterLoad(node, r.key.Token, o)
	}
	if _, deadline := o.Shown(); deadline != 0 || o.Collection.Summary.Deadlines.Count > 0 { // other records need no look at the clock
		doubts |= judge.AtTime(node, o, max(r.now, node.Millis(time.Now())))
	}
	return doubts
}

// showsUnfinishedWrites reports whether the rounds would notice a transaction that has stored other keys, and not yet
// the loaded one. They need a majority for a strict key, and the soft primary for any other.
func (r *copyReader) showsUnfinishedWrites() bool {
	switch o := &r.s.Object; {
	case r.level == belowMajority && r.c.node.HasStrictPrefix(r.key.Name) && !r.c.node.IsSloppy(r.key.DB):
		return false
	case r.inOneBatch:
		return true
	case o.Term != 0:
		return r.level != belowMajority
	default:
		return o.Empty() || r.level != linearizable
	}
}

// run is load, and runs a step on the key.
func (r *copyReader) run(k replica.Key, s *op.Step) (version uint64, err error) {
	invariant.Check(!s.Op.Write, "reread: a step may write")
	if version, err = r.load(k, !s.Op.Outline); err != nil {
		return 0, err
	}
	if isLarge := r.s.Object.Omitted > 0 || len(r.s.Stored()) > maxReply; isLarge && !s.Op.Outline {
		return 0, errNeedsClaims
	}
	c := &r.call
	c.Call = op.Call{Args: s.Args, Key: s.Key, DB: s.DB, Proto: s.Proto, ClusterID: r.v.Ring.ClusterID, Out: c.Out[:0], Buf: c.Buf[:0]}
	c.Load(&r.s.Object, r.now, r.s.Buf[:0])
	c.OpenWith(r, nil)
	began := s.StartTiming(&r.s.Object, len(r.s.Stored()))
	err = c.Do(s.Op)
	s.EndTiming(began)
	r.c.node.Metrics.CountSiblings(c)
	if _, waits := err.(*replica.Wait); waits {
		return 0, errWouldWait
	} else if err != nil || c.Does() != op.NoEffect {
		return 0, errNeedsClaims
	}
	s.Out, s.Found = recycle.Append(s.Out, c.Out), c.Exists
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

// Reserve implements op.Reserver.
func (r *copyReader) Reserve(bytes int) error {
	if bytes > maxReply {
		return errNeedsClaims
	}
	return budget.TryReserve(bytes)
}
