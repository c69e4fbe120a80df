package txn

import (
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/internal/writes"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/storage/vary"
)

// startPlan is a way in which a transaction gets its keys.
type startPlan uint8

const (
	atOnce   startPlan = iota // under their locks, on the caller's goroutine
	inGroup                   // in the next run of the group of its keys
	byItself                  // under claims, on a goroutine of its own
)

// entrant is all that decides how a transaction starts. Neither its command counts, nor what has held it up.
type entrant struct {
	isLong      bool // it is large, or has asked for a goroutine
	wasHeldUp   bool // it could not run at once
	keyIsBusy   bool // others with one of its keys wait in a group, or should
	severalKeys bool
	readsMany   bool // it has had many steps, and none has written
	// mayShare says that it needs no more than a shared run gives, and would hold its keys for a round trip. Other
	// transactions are faster by themselves, because a group waits for the acknowledgements of its last run.
	mayShare bool
}

// mayWaitInGroup reports whether a short transaction has to wait: for something, or behind those that do.
func (e entrant) mayWaitInGroup() bool { return !e.isLong && (e.wasHeldUp || e.keyIsBusy) }

// needsGroup reports whether only a group lets the transaction share a run. The queue of writes batches those on one
// key, unless a group keeps that key busy.
func (e entrant) needsGroup() bool { return e.severalKeys || e.keyIsBusy }

// planStart decides how a transaction starts.
func planStart(e entrant) startPlan {
	switch {
	case e.mayWaitInGroup() && e.mayShare && e.needsGroup():
		return inGroup
	case e.isLong, e.wasHeldUp:
		return byItself
	}
	return atOnce
}

// Transact runs the program in a job's arguments.
func (c *Coordinator) Transact(j *writes.Job, from writes.Arrival) {
	c.Count(j.Cmd.Args)
	t := c.pool.Get().(*txn)
	t.job, t.routed, t.programs = j, from != writes.Keyless, c.writes.Programs()
	t.warming = warming{}
	t.start(from)
}

// Count counts a program in the metrics, and in the samples of package span.
func (c *Coordinator) Count(args [][]byte) {
	c.node.Metrics.Transactions.Add(1)
	if weight := c.spans.Weigh(); weight > 0 {
		t := c.pool.Get().(*txn)
		t.programs = c.writes.Programs()
		t.listKeys(args)
		c.spans.Note(time.Now(), t.tiedKeys, weight)
		c.pool.Put(t)
	}
}

// listKeys sets tiedKeys to all keys that a program declares, and isOpen.
func (t *txn) listKeys(args [][]byte) (readOnly bool) {
	if t.tiedKeys = t.tiedKeys[:0]; t.addKey == nil {
		t.addKey = func(db uint8, key []byte) { t.tiedKeys = append(t.tiedKeys, ring.TokenOf(db, key)) }
	}
	t.isOpen, readOnly = t.programs.Keys(args, t.addKey)
	return readOnly
}

// start carries out planStart. It is called again after a wait for the disk.
func (t *txn) start(from writes.Arrival) {
	c, j := t.c, t.job
	t.entrant = entrant{isLong: j.IsLong() || c.node.Options.Replica.Pressed(), keyIsBusy: t.routed && c.groups.hasManyUnacked(j.To.Key.Token)}
	plan := t.planStart()
	if plan == atOnce {
		if !vary.AtOnce.IsSkipped() && (t.runAtOnce(from) || t.warm(t.local.cold)) {
			return
		}
		t.wasHeldUp = true
		plan = t.planStart()
	}
	if plan == byItself || vary.Group.IsSkipped() || !t.warmOrJoin() {
		t.detach()
	}
}

// planStart looks at the keys only if they can change the plan.
func (t *txn) planStart() startPlan {
	mayMeetGroup := t.routed && !t.isLong && t.c.groups.open.Load() > 0
	if (t.mayWaitInGroup() || mayMeetGroup) && t.fitsGroup() {
		t.surveyKeys()
	}
	return planStart(t.entrant)
}

// surveyKeys completes the entrant. All keys tie a strict transaction of one partition. Any other one is tied only by
// its first key, or one slow partition would hold up the clients of all. Wide ones are also tied to each other.
func (t *txn) surveyKeys() {
	j, v, hasOthers, isSpread := t.job, t.job.To.View, false, false
	t.local.v, t.token = v, j.To.Key.Token
	readOnly := t.listKeys(j.Cmd.Args)
	if !t.routed && len(t.tiedKeys) > 0 {
		t.token = t.tiedKeys[0]
	}
	for _, token := range t.tiedKeys {
		partition := v.Ring.PartitionOf(token)
		node, _ := t.primaryOf(partition)
		t.severalKeys, hasOthers, isSpread = t.severalKeys || token != t.token, hasOthers || !t.isHome(partition), isSpread || node != v.Self
	}
	isStrict := t.c.node.MakesStrict(v, j.To.Partition, j.To.Levels)
	t.isWide, t.usesOtherNodes = false, isSpread
	if t.routed && isStrict && isSpread {
		_, t.isWide = op.IsWide(v.Ring, t.tiedKeys)
	}
	switch t.tiesAll = t.routed && isStrict && !hasOthers; {
	case !t.routed:
		t.tiedKeys = t.tiedKeys[:0]
	case !t.tiesAll:
		t.tiedKeys = append(t.tiedKeys[:0], t.token)
	}
	t.keyIsBusy = t.keyIsBusy || t.c.groups.open.Load() > 0 && t.c.groups.wantsAny(t.tiedKeys)
	t.mayShare = t.isOpen || isSpread || isStrict
	if t.isOpen && readOnly && !t.keyIsBusy { // it needs no claims; see detached.reread
		t.mayShare = false
	}
}

// fitsGroup reports whether a shared run can give the request all that it asks for. A second attempt that hides the
// first has to be admitted when its key is loaded, which in a group another transaction may do.
func (t *txn) fitsGroup() bool {
	j := t.job
	hasQuorum := !j.To.IsAlone() && j.To.IsQuorum() && !j.To.DependsOnOrigin()
	isPlain := j.Size() <= inflight.MaxKept && !j.Cmd.Attempt.Rerun.Hides()
	return hasQuorum && isPlain && t.c.usesJournals() && !t.isInOneLog()
}

// runAtOnce runs and commits the transaction under the locks of its keys. It returns false if it would have to wait.
func (t *txn) runAtOnce(from writes.Arrival) bool {
	j, b := t.job, t.local
	if t.runLocked(from); b.metHeldKey {
		if b.end(); t.c.writes.TryRunBatches() {
			t.runLocked(from)
		}
	}
	switch {
	case t.err == errDetach:
		b.end()
		return false
	case t.err == nil && t.aborted && b.isLogged:
		j.Keep()
		b.awaitSeen(t)
	case t.err != nil || t.discarded:
		b.end()
		t.committed(t.err)
	case b.state == voted:
		j.Keep() // it runs again if it is aborted
		b.ride(t.shortcut())
		b.commitAlone(t)
	default:
		mayRetry := j.HasLocalClient() && j.Cmd.Attempt.Name.IsSet() || b.isLogged
		if mayRetry || !b.wrote() && len(j.To.View.Peers) > 1 {
			j.Keep() // it also runs again if what it has read is not confirmed
		}
		if len(b.keys) > 1 && !j.To.IsAlone() {
			t.unacked = t.c.groups.unackedOf(j.To.Key.Token)
			t.unacked.Add(1)
		}
		b.replicate(t.shortcut(), t)
	}
	return true
}
