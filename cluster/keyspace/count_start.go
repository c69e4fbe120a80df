package keyspace

import (
	"slices"
	"time"

	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/storage/key"
)

// unpacedCount is how many bytes a count reads at full speed. After that it rests as long as it works.
const unpacedCount = 64 << 20

// countAgainAfter is the pause after a count that has failed.
const countAgainAfter = time.Second

// StartCount takes the counts of the keys that the node starts with from the engine. Where those do not
// suffice, it counts in the background.
func (k *Keyspace) StartCount() {
	k.unpurged.Store(k.o.Replica.Unpurged() != 0)
	holds, err := k.o.Store.HoldsUserKeys()
	if err == nil && !holds {
		return
	}
	k.o.Replica.MarkHoldsData()
	k.counting <- struct{}{}
	pending, end := k.o.Replica.StartCount()
	if len(pending) == 0 {
		k.finishCount(nil, end)
		return
	}
	k.o.Work.Go(func() { k.finishCount(pending, end) })
}

// countAgain is StartCount for a running node, and waits for the end.
func (k *Keyspace) countAgain() {
	select {
	case k.counting <- struct{}{}:
		k.finishCount(k.o.Replica.StartCount())
	case <-k.o.Work.Done():
	}
}

// Recount counts slots again in the background, after their lost records were repaired or given up.
func (k *Keyspace) Recount(slots []ring.SlotRange) {
	for _, s := range slots {
		for slot := s.First; slot <= s.Last; slot++ {
			k.isDamaged[slot].Store(true)
		}
	}
	if len(slots) > 0 && !k.recountWaits.Swap(true) {
		k.o.Work.TryGo(k.recount)
	}
}

// noteRepaired has the slot of a replaced record counted and summed again. A loss that the engine has marked is left to
// anti-entropy, which calls Recount once for all its records. A read error that passes leaves no mark.
func (k *Keyspace) noteRepaired(of replica.Key) {
	stored, slot := key.AppendUser(nil, uint64(of.Token), of.DB, of.Name), of.Token.Slot()
	if len(k.o.Store.DB.LostIn(stored, append(stored, 0))) == 0 {
		k.o.Store.DB.DoubtSum(uint64(of.Token))
		k.Recount([]ring.SlotRange{{First: slot, Last: slot}})
	}
}

// recount counts the damaged slots, and those that a failed count has left.
func (k *Keyspace) recount() {
	select {
	case k.counting <- struct{}{}:
		k.recountWaits.Store(false)
		k.finishCount(k.o.Replica.StartRecount(func(slot ring.Slot) bool { return k.isDamaged[slot].Swap(false) }))
	case <-k.o.Work.Done():
	}
}

// finishCount gives the token of counting back. After a failure the count goes on later, because a disk may recover.
func (k *Keyspace) finishCount(pending []ring.Slot, end func()) {
	defer func() { <-k.counting }()
	err := k.countSlots(pending)
	hadFailed := k.countFails.Swap(err != nil)
	if k.o.Work.Jobs.Note("counting keys", err); err == nil {
		end()
		return
	}
	if !hadFailed {
		k.o.Logger.Error().Err(err).Msg("the keys on disk cannot be counted yet")
		k.o.Work.TryGo(k.repeatCount)
	}
}

func (k *Keyspace) repeatCount() {
	for k.countFails.Load() {
		select {
		case <-time.After(countAgainAfter):
			k.recount()
		case <-k.o.Work.Done():
			return
		}
	}
}

// countSlots counts one slot after the other, without the records that are lost to damage.
func (k *Keyspace) countSlots(slots []ring.Slot) error {
	const workFor = 10 * time.Millisecond
	total, flushed, rested := 0, replica.Tags(0), time.Now()
	for _, slot := range slots {
		if err := k.o.Store.RetryDamaged(k.o.Work.Context(), func() error {
			read, found, err := k.o.Replica.CountSlot(slot)
			total, flushed = total+read, flushed|found
			return err
		}); err != nil || k.o.Work.Err() != nil {
			return err
		}
		if total < unpacedCount {
			rested = time.Now()
		} else if worked := time.Since(rested); worked >= workFor {
			select {
			case <-k.o.Work.Done():
			case rested = <-time.After(worked):
			}
		}
	}
	for db := range uint8(replica.Databases) {
		if flushed&replica.TagOf(db) != 0 { // damage may have uncovered them after their purge
			k.o.Replica.SetPurged(db, 0)
			k.unpurged.Store(true)
		}
	}
	return nil
}

// Estimate is CountAll without a wait and without other nodes. It assumes that all slots are like those of this node.
func (k *Keyspace) Estimate(q Query) []replica.Keys {
	r := k.o.Ring()
	if r == nil {
		return nil
	}
	held := slices.DeleteFunc(piecesOf(r, q.Slots), func(s ring.SlotRange) bool { return !r.Holds(r.OfSlot(s.First), k.o.Self) })
	keys, all, own := k.o.Replica.Estimate(held), slotsIn(q.Slots), max(slotsIn(held), 1)
	for db, n := range keys {
		keys[db] = replica.Keys{Living: n.Living * all / own, Expiring: n.Expiring * all / own, Left: n.Left * float64(all) / float64(own)}
	}
	return keys
}

func slotsIn(ranges []ring.SlotRange) (n int64) {
	for _, s := range ranges {
		n += int64(s.Last-s.First) + 1
	}
	return n
}
