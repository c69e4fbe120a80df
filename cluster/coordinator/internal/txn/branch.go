package txn

import (
	"slices"
	"sync"
	"time"

	"kvstore/cluster/coordinator/deadline"
	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/internal/logged"
	"kvstore/cluster/coordinator/internal/reads"
	"kvstore/cluster/coordinator/internal/replicate"
	"kvstore/cluster/coordinator/internal/writes"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/budget"
	"kvstore/storage/invariant"
	"kvstore/storage/vary"
)

// branch is the part of one run of a transaction at one soft primary: the working copies of its keys
// there. It keeps other writes away either by the locks of the keys, and then never waits, or by a claim.
// One goroutine uses it until it replicates.
type branch struct {
	c      *Coordinator
	group  *replica.Group
	pass   reads.BarrierPass // from storing the effects to sending them
	stored replica.Scratch   // memory for workingCopy.check
	branchUse

	// The elements behind the lengths are reused.
	keys       []*workingCopy
	partitions []*partitionWrite

	ofSteps []*workingCopy // of the steps that are running; nil if a preview stands

	mu      sync.Mutex
	waiting int   // guarded by mu: writes that the commit waits for
	failure error // guarded by mu: of the first one that has failed
}

// branchUse is the state of a branch that is not reused.
type branchUse struct {
	v             *quorum.View
	levels        op.Levels
	client        ring.NodeID       // its data centre is the local one
	now           time.Time         // the time that all steps see
	timedAt       hlc.Timestamp     // the clock's later timestamps begin here; 0 unless now is the instant of a run with claims
	claimedFirst  []ring.Token      // see awaitKeys
	txn           *txn              // nil if the program runs at another node
	sending       nodestate.Sending // of the transaction, or of the request to commit
	claim         *writes.Claim     // nil if the branch holds locks
	roundTrip     time.Duration     // see quorum.View.RoundTrip; 0 without a claim
	index         map[message.KeyName]*workingCopy
	byPartition   map[ring.Partition]*partitionWrite
	counted       int64 // in Coordinator.copies
	loaded        int   // bytes of records
	written       int   // bytes of effects
	edits         int   // of elements
	replied       int   // bytes of replies: to the present steps under a claim, else to all
	state         branchState
	effect        effect
	runs          content
	company       company
	trust         trust
	replies       []replicate.ReplyList // of a batch, if they may travel with the effects
	rider         inflight.Rider        // answers the present request of another node
	isLogged      bool                  // its keys have replicated logs
	isMixed       bool                  // see nodestate.Node.MixesKeys
	reclaimed     bool                  // its first claim has ended, so other writes may have run
	isShared      bool                  // other clients wait for its steps, so these must be brief; see errLeaves
	isHalfMoved   bool                  // the destination of the run's move is committed, and the commit of its source has failed
	isDropped     bool                  // no entry of the log will ever have its effects
	metHeldKey    bool                  // a write or a claim holds a key that the branch would lock
	metUnknownKey bool                  // a strict key has needed a probe in this term
	cold          []replica.Wanted      // the keys of a step under locks that needs the disk, and of those behind it
	large         bool                  // set by end; see isSmall
	longestKey    int                   // of those that were written
	moves         bool                  // the program has called CommitLast
	then          committer
	branchChanges
	branchVotes
	branchSeals
}

func newBranch(c *Coordinator) *branch {
	return &branch{c: c, group: c.node.Options.Replica.NewGroup()}
}

// begin starts a run. Its claim lasts for lease; with 0 it takes locks instead.
func (b *branch) begin(v *quorum.View, l op.Levels, client ring.NodeID, now time.Time, lease time.Duration) {
	if b.large {
		b.keys, b.partitions, b.ofSteps = nil, nil, nil
	}
	for _, k := range b.keys {
		k.recycle()
	}
	b.branchUse = branchUse{v: v, levels: l, client: client, now: now}
	b.keys, b.partitions = b.keys[:0], b.partitions[:0]
	if b.c.logs.IsOn(v) {
		b.isLogged, b.isMixed = b.c.logs.CoversLevels(v, l), b.c.node.MixesKeys(v)
		b.group.SetProposer(nil)
	}
	if lease > 0 {
		b.roundTrip = v.RoundTripAt(l.W)
		b.claim = b.newClaim(lease)
	}
}

func (b *branch) newClaim(lease time.Duration) *writes.Claim {
	claim := b.c.writes.NewClaim(b.group, lease, quorum.RoundTrips*b.roundTrip)
	if b.wrote() {
		claim.NoteEffect()
	}
	return claim
}

// end releases the keys. Effects that are not stored are dropped.
func (b *branch) end() {
	b.c.reads.LeaveBarrier(b.pass)
	b.pass = 0
	b.group.Unlock()
	for _, p := range b.partitions {
		p.end()
	}
	b.leaveEntries()
	b.releaseCollections()
	if b.claim != nil {
		b.claim.End()
		if left := b.c.copies.Add(-b.counted); invariant.Enabled && left < 0 {
			panic("txn: working copies are given back twice")
		}
		b.counted = 0
	}
	b.large = !b.isSmall() // now, while the processor has the copies in its cache
}

// isSmall reports whether the memory of the branch is worth keeping.
func (b *branch) isSmall() bool {
	keys, bytes := 4*inflight.FewKeys, op.Large
	if b.isShared { // the next run is as large, and follows at once
		keys, bytes = maxGroupedKeys, 16*bytes
	}
	return len(b.keys) <= keys && b.loaded+b.written <= bytes && !slices.ContainsFunc(b.keys, func(k *workingCopy) bool {
		return k.s.Oversized() || k.values.Size() > inflight.MaxKept
	})
}

// checkLimits returns an error if the steps so far have used more bytes than a transaction may.
func (b *branch) checkLimits() error {
	switch {
	case b.effect == strictEffect && b.written > op.MaxStrictWrites:
		return op.ErrStrictTooLarge
	case max(b.written, b.replied) > op.MaxTxnBytes, b.loaded > maxTxnLoaded:
		return op.ErrTxnTooLarge
	}
	return nil
}

// timeout returns how long the branch may wait for one thing.
func (b *branch) timeout() time.Duration {
	return b.levels.Timeout + quorum.RoundTrips*b.roundTrip + b.workTime()
}

// workTime is the part of timeout that grows with the size of the branch.
func (b *branch) workTime() time.Duration {
	return time.Duration(len(b.keys))*deadline.TimePerKey + deadline.TransferTime(b.loaded+b.written) + deadline.ElementTime(b.edits)
}

// runLocked runs steps under the locks of their keys. It returns errDetach where it would have to wait.
func (b *branch) runLocked(steps []op.Step) error {
	known := len(b.keys)
	inflight.PrefetchReused(b.keys, len(steps))
	b.ofSteps = b.ofSteps[:0]
	for i := range steps {
		k, err := b.copyOf(&steps[i])
		if err != nil {
			return err
		}
		b.ofSteps = append(b.ofSteps, k)
	}
	b.group.Prefetch(len(b.keys)-known, func(i int) ring.Token { return b.keys[known+i].key.Token })
	for i, k := range b.ofSteps {
		switch err := k.run(&steps[i]); {
		case b.loaded+b.written+b.replied > vary.LoopBytes.Or(4*op.Large):
			return b.txn.Detach()
		case err == errUnprepared:
			if k.isCold {
				b.noteCold(steps, i)
			}
			return errDetach
		case err != nil:
			return err
		}
	}
	return nil
}

// runClaimed runs steps under the claim. Keys that need the lead or a quorum get them at the same time. tags has
// one for each step, or none.
func (b *branch) runClaimed(steps []*op.Step, tags []stepTag) error {
	if len(steps) == 0 {
		return nil
	}
	now := time.Now()
	if b.c.node.NoticePause(now); len(b.keys) == 0 {
		if b.v = b.c.node.View(); b.timedAt == 0 { // both may have changed during the wait for the claim
			b.now = now
		}
	}
	b.replied, b.ofSteps, b.pause = 0, b.ofSteps[:0], b.pauses().Present()
	b.expectKeys(len(steps))
	var unprepared []*workingCopy
	for _, s := range steps {
		k, err := b.copyOf(s)
		if err != nil {
			return err
		}
		if k.stands(s, now) {
			b.ofSteps = append(b.ofSteps, nil)
			continue
		}
		b.ofSteps = append(b.ofSteps, k)
		k.mayEdit = k.mayEdit || s.Op.Write && s.Op.Elements
		if k.mayWrite = k.mayWrite || s.Op.Write; k.probed {
			continue
		}
		if _, err = k.admit(s); err == nil && k.strict && !b.probesFirst() {
			err = k.ready(s) // its record decides
		}
		if err == message.ErrConflict || err == message.ErrStrict {
			return err
		} else if err != nil {
			k.probed, unprepared = true, append(unprepared, k)
		}
	}
	if err := b.prepare(unprepared); err != nil {
		return err
	}
	for i, s := range steps {
		if tags != nil {
			b.takeTag(tags[i])
		}
		k := b.ofSteps[i]
		if k == nil {
			continue
		}
		err := k.run(s)
		if err == errUnprepared {
			if err = b.prepare([]*workingCopy{k}); err == nil {
				err = k.run(s)
			}
		}
		if err == errUnprepared {
			return message.ErrConflict
		} else if err != nil {
			return err
		}
	}
	return nil
}

// expectKeys makes room for the keys of some steps at once, which the index takes for its size too.
func (b *branch) expectKeys(n int) {
	if n > inflight.MaxLoopSteps {
		b.keys, b.ofSteps = slices.Grow(b.keys, n), slices.Grow(b.ofSteps, n)
	}
}

// copyOf returns the working copy of a step's key. It locks or claims a new key.
func (b *branch) copyOf(s *op.Step) (*workingCopy, error) {
	if k := b.find(s.DB, s.Key); k != nil {
		return k, nil
	}
	if !b.isMixed && b.c.logs.Covers(b.v, s.DB) != b.isLogged {
		return nil, logged.ErrMixed
	}
	token := ring.TokenOf(s.DB, s.Key)
	p, err := b.partitionOf(token)
	switch {
	case err != nil:
		return nil, err
	case len(b.keys) >= op.MaxTxnKeys && !isSealStep(s):
		return nil, op.TooLargeError(p.asksStrict)
	case b.claim != nil:
		if b.counted++; b.c.copies.Add(1) > maxCopies && len(b.keys) >= inflight.FewKeys {
			return nil, op.ErrOverloaded
		}
		if !b.claim.Add(token) {
			return nil, message.ErrConflict
		}
		if b.counted%reservedCopies == 0 {
			if err := budget.Reserve(reservedCopies * copyMemory); err != nil {
				return nil, err
			}
		}
	case b.hasSeveralClients() && !isOnKey(s, b.txn.job.To.Key), !b.group.TryLock(token):
		return nil, errDetach
	case !b.mayPass(token) && b.c.writes.IsHeld(token):
		b.metHeldKey = true
		return nil, errDetach
	}
	k := inflight.AppendReused(&b.keys)
	k.begin(p, replica.Key{Token: token, DB: s.DB, Name: s.Key})
	p.keys = append(p.keys, k)
	if len(b.keys) > vary.ListedKeys.Or(inflight.FewKeys) {
		if usual := cap(b.keys); b.index == nil {
			b.index = make(map[message.KeyName]*workingCopy, usual)
		}
		for _, k := range b.keys[len(b.index):] {
			b.index[message.KeyName{DB: k.key.DB, Name: string(k.key.Name)}] = k
		}
	}
	return k, k.obeyCluster()
}

// mayPass reports whether the queue of a key runs the branch.
func (b *branch) mayPass(t ring.Token) bool { return b.isRunByQueue() && t == b.txn.job.To.Key.Token }

func isOnKey(s *op.Step, k replica.Key) bool { return s.DB == k.DB && string(s.Key) == string(k.Name) }

func (b *branch) find(db uint8, name []byte) *workingCopy {
	if b.index != nil {
		return b.index[message.KeyName{DB: db, Name: string(name)}]
	}
	for _, k := range b.keys {
		if k.key.DB == db && string(k.key.Name) == string(name) {
			return k
		}
	}
	return nil
}

// partitionOf returns the write of a token's partition. It fails if this node cannot run that write.
func (b *branch) partitionOf(token ring.Token) (*partitionWrite, error) {
	partition := b.v.Ring.PartitionOf(token)
	for _, p := range b.partitions[:min(len(b.partitions), inflight.FewKeys)] {
		if p.partition == partition {
			return p, nil
		}
	}
	if p := b.byPartition[partition]; p != nil {
		return p, nil
	}
	if b.claim == nil {
		if node, _ := b.txn.primaryOf(partition); node != b.v.Self {
			return nil, errDetach
		}
	}
	p := inflight.AppendReused(&b.partitions)
	if err := p.begin(b, token); err != nil {
		b.partitions = b.partitions[:len(b.partitions)-1]
		return nil, err
	}
	if len(b.partitions) > inflight.FewKeys {
		if b.byPartition == nil {
			b.byPartition = make(map[ring.Partition]*partitionWrite)
		}
		b.byPartition[partition] = p
	}
	return p, p.pin()
}

// checkPlace returns message.ErrMoved if this node cannot run the writes of the branch in a partition.
func (b *branch) checkPlace(v *quorum.View, partition ring.Partition) error {
	if v.Local[partition] < 0 {
		usable, _ := v.Reachable(partition)
		isHome := b.txn != nil && b.txn.isHome(partition) && !v.Changed(partition, b.txn.job.To.View) // a former replica is no fallback
		isChosen := isHome || usable&v.Placements[partition].Scope(b.levels.W) == 0 && b.levels.Mode == op.Sloppy
		if !isChosen || v.FallbackAt(partition, v.Self) < 0 {
			return message.ErrMoved
		}
	}
	if v.Leaving {
		return message.ErrMoved
	}
	return nil
}
