package reads

import (
	"math/bits"
	"slices"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/internal/judge"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/vclock"
)

// maxRecordRepairs bounds the damaged records that are being read from other replicas at once.
const maxRecordRepairs = 256

// recordRepair replaces a local record that cannot be read by what the other replicas hold. It reads as
// many of them as it takes to meet every acknowledged write without the local copy, merges that with
// what is left of the local record, and stores it. Until then the record counts as damaged.
type recordRepair struct {
	c       *Coordinator
	key     replica.Key
	then    func(error) // nil when no request waits
	timeout time.Duration
}

// RepairRecord begins to replace a damaged record. then, which may be nil, is called once: with nil when
// the record is whole, or when all replicas agree that there is none.
func (c *Coordinator) RepairRecord(v *quorum.View, key replica.Key, timeout time.Duration, then func(error)) {
	if then == nil {
		then = func(error) {}
	}
	partition := v.Ring.PartitionOf(key.Token)
	place := &v.Placements[partition]
	if place.N < 2 || v.Local[partition] < 0 {
		then(op.ErrCorrupt) // no other node has it
		return
	}
	if c.recordRepairs.Add(1) > maxRecordRepairs {
		c.recordRepairs.Add(-1)
		then(op.ErrOverloaded)
		return
	}
	key.Name = slices.Clone(key.Name)
	h := &recordRepair{c: c, key: key, then: func(err error) {
		c.recordRepairs.Add(-1)
		then(err)
	}}
	levels, usual := c.node.LevelsAndTimeout(op.Levels{}, true)
	if timeout <= 0 {
		timeout = usual
	}
	if h.timeout = timeout; c.isLogged(v, key.DB) {
		h.leaveToAntiEntropy()
		return
	}
	need := c.repairLevel(place)
	t, _ := quorum.NewReadTally(need, place)
	read := c.readOps.Get().(*readOp)
	read.req, read.next, read.others = nil, h, true
	read.args = read.args[:0]
	read.start(v, partition, key, t, op.Levels{R: need, W: levels.W, Limit: levels.Limit}, timeout)
}

// leaveToAntiEntropy goes on with a key of a replicated log.
func (h *recordRepair) leaveToAntiEntropy() {
	if !h.c.node.Tasks.Go(len(h.key.Name), func() { h.then(h.c.awaitRepair(h.key, h.timeout)) }) {
		h.then(op.ErrOverloaded)
	}
}

// awaitRepair waits until anti-entropy has restored a logged key. The stores of a majority may all be behind this one, or
// ahead of its log.
func (c *Coordinator) awaitRepair(key replica.Key, timeout time.Duration) error {
	for end := time.Now().Add(timeout); ; time.Sleep(inflight.Tick) {
		_, err := c.node.Options.Replica.Load(key)
		if !message.IsDamage(err) || time.Now().After(end) || c.node.Tasks.Context().Err() != nil {
			return message.StoreError(err)
		}
	}
}

// RepairsUnderWay returns the number of damaged records that are being replaced.
func (c *Coordinator) RepairsUnderWay() int64 { return c.recordRepairs.Load() }

// repairLevel is how many of the other replicas have to be read.
func (c *Coordinator) repairLevel(place *quorum.Placement) op.Level {
	w, l := place.N/2+1, c.node.Defaults().W
	if l > 0 || l == op.LocalOne || l == op.LocalQuorum {
		w = l.Count(place.N, place.SmallestDC())
	}
	return max(1, min(quorum.ReadLevel(place.N, w), op.Level(place.N-1)))
}

// Need implements Reader.
func (h *recordRepair) Need(v *quorum.View) (op.Level, quorum.Tally) {
	place := &v.Placements[v.Ring.PartitionOf(h.key.Token)]
	level := h.c.repairLevel(place)
	t, _ := quorum.NewReadTally(level, place)
	return level, t
}

// ReadDone implements Reader.
func (h *recordRepair) ReadDone(o *vclock.Object, err error) {
	isLogged := err == nil && o.Term != 0 && h.c.node.MixesKeys(h.c.node.View())
	if isLogged || err == message.ErrStrict {
		h.leaveToAntiEntropy()
		return
	}
	if err == ErrHeadsDiffer || err == nil && o.Paged() {
		err = op.ErrCorrupt // only a fill replaces a damaged head
	}
	if err != nil {
		h.then(err)
		return
	}
	h.c.node.Options.Replica.Do(&replaceTask{c: h.c, key: h.key, object: o.Append(nil), then: h.then})
}

// repairLocal replaces the local record, which the read has found damaged: by the answers of the read if
// those are enough, else by reading more replicas. No lock is held.
func (o *readOp) repairLocal() {
	isStrict := o.merged.Term != 0 || o.doubts.Has(judge.PendingEffect)
	if replica.PassesLog(o.c.node.Options.AgreementOf(o.v.Ring), o.key.DB, isStrict) {
		return
	}
	others := o.tally.OK &^ (1 << uint(o.v.Local[o.partition]))
	if bits.OnesCount64(others) < int(o.c.repairLevel(&o.v.Placements[o.partition])) {
		o.c.RepairRecord(o.v, o.key, 0, nil)
		return
	}
	if o.merged.Empty() || o.merged.Paged() {
		return
	}
	key := o.key
	key.Name = slices.Clone(key.Name)
	o.c.node.Options.Replica.Do(&replaceTask{c: o.c, key: key, object: o.merged.Append(nil)})
}

// replaceTask replaces a damaged record.
type replaceTask struct {
	c      *Coordinator
	key    replica.Key
	object []byte
	then   func(error) // nil when no request waits
}

// Key implements replica.Task.
func (t *replaceTask) Key() replica.Key { return t.key }

// Keep implements replica.Task.
func (t *replaceTask) Keep() {}

// Repairs implements replica.Repairer.
func (t *replaceTask) Repairs(err error) bool { return message.IsDamage(err) }

// Apply implements replica.Task. A record that can be read again was replaced by another read meanwhile,
// and an ordinary repair finds what it lacks. What is left of a damaged record is merged.
func (t *replaceTask) Apply(s *replica.Scratch) ([]byte, error) {
	if s.Found {
		return nil, nil
	}
	if err := s.Other.Decode(t.object); err != nil {
		return nil, err
	}
	t.c.node.Options.Replica.Forget(t.key, &s.Other)
	vclock.Merge(&s.Merged, &s.Object, &s.Other)
	if s.Merged.Empty() {
		return nil, nil // there is nothing to store that would make the record whole
	}
	if s.Merged.Term != 0 {
		if err := t.c.node.Options.Replica.Learn(t.key, &s.Merged); err != nil {
			return nil, err
		}
	}
	return t.c.node.Options.Replica.Encode(s, t.key, &s.Merged)
}

// Done implements replica.Task.
func (t *replaceTask) Done(err error) {
	if err != nil {
		t.c.node.Options.Logger.Error().Bytes("key", t.key.Name).Err(err).Msg("a damaged record cannot be replaced")
	} else {
		t.c.node.Metrics.Repairs.Add(1)
	}
	if t.then != nil {
		t.then(err)
	}
}

// Repairs implements replica.Repairer: a damaged record is merged into once the other replicas were asked.
func (t *mergeTask) Repairs(err error) bool { return t.repaired && message.IsDamage(err) }

// repairRecord asks the other replicas for the record that the object is to be merged into, and then
// merges it. Merging it into nothing would make a record that can be read, and lacks what was
// acknowledged before.
func (t *mergeTask) repairRecord(damage error) {
	t.c.node.Metrics.CorruptReads.Add(1)
	t.repaired = true
	t.Keep()
	t.c.RepairRecord(t.v, t.key, 0, func(err error) {
		if err == nil {
			t.c.node.Options.Replica.Do(t)
			return
		}
		t.Done(damage)
	})
}
