package merkle

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"
	"time"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/ring"
)

// repairWithin bounds the repair of one partition.
const repairWithin = 10 * time.Minute

// Job is a requested repair: an immediate round for each of some partitions.
type Job struct {
	Partitions int // number of partitions to compare
	Done       int // finished partitions, with or without success
	Began      time.Time
	Ended      time.Time // zero while it runs
	Tally                // sum over the partitions
	Incomplete int       // number of partitions that did not end equal
	Errors     []string  // the distinct reasons
}

// maxErrors bounds the reasons that a job keeps.
const maxErrors = 16

// Repair starts a repair of the partitions from first to last, on the nodes that hold them. With
// forget, replicas go on without records that damage has cost all of them, which are an error until
// then. Only one repair runs at a time: Repair returns false if there is one already.
func (k *Keeper) Repair(first, last ring.Partition, forget bool) (began bool, err error) {
	r := k.o.Ring()
	if r == nil {
		return false, errNoRing
	}
	if int(last) >= r.Q || first > last {
		return false, fmt.Errorf("there is no partition %d: the ring has those from 0 to %d", last, r.Q-1)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.job != nil && k.job.Ended.IsZero() {
		return false, nil
	}
	k.job = &Job{Partitions: int(last-first) + 1, Began: time.Now(), Tally: Tally{Complete: true}}
	k.wg.Go(func() { k.repair(r, first, last, forget) })
	return true, nil
}

// LastRepair returns the running repair or the last one, or nil if there was none.
func (k *Keeper) LastRepair() *Job {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.job == nil {
		return nil
	}
	j := *k.job
	j.Errors = slices.Clone(j.Errors)
	return &j
}

// repair makes the initiator of each partition run a round, a few at a time.
func (k *Keeper) repair(r *ring.Ring, first, last ring.Partition, forget bool) {
	var wg sync.WaitGroup
	slots := make(chan struct{}, 2*maxConcurrentPairs)
	for p := int(first); p <= int(last) && k.ctx.Err() == nil; p++ {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			k.repaired(k.repairOne(r, ring.Partition(p), forget))
		})
	}
	wg.Wait()
	k.mu.Lock()
	k.job.Ended = time.Now()
	k.mu.Unlock()
}

func (k *Keeper) repairOne(r *ring.Ring, p ring.Partition, forget bool) Tally {
	ctx, cancel := context.WithTimeout(byRing(k.ctx, r), repairWithin)
	defer cancel()
	if forget {
		if err := k.forget(ctx, r, p); err != nil {
			return Tally{Reason: err.Error()}
		}
	}
	switch who := k.initiator(r, p); who {
	case 0:
		return Tally{Reason: "none of the replicas can be reached"}
	case k.o.Self:
		return k.Round(ctx, []ring.Partition{p})[0]
	default:
		defer k.whileConnected(who, cancel)()
		answer, err := k.send(ctx, who, binary.BigEndian.AppendUint16([]byte{opRepair}, uint16(p)))
		m := &reader{codec.NewReader(answer)}
		t := Tally{Keys: int64(m.Uint64()), Differing: int64(m.Uint64()), Moved: int64(m.Uint64()), Complete: m.Byte() == 1, Reason: string(m.Rest())}
		if err == nil {
			err = m.err()
		}
		if err != nil {
			return Tally{Reason: fmt.Sprintf("node %s: %v", k.o.Peers.Name(who), err)}
		}
		return t
	}
}

// whileConnected calls cancel if the connection to a node is lost, because no answer arrives then.
// The returned function ends the watch.
func (k *Keeper) whileConnected(id ring.NodeID, cancel func()) (stop func()) {
	quit := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		every := time.NewTicker(time.Second)
		defer every.Stop()
		for k.o.Peers.Connected(id) {
			select {
			case <-quit:
				return
			case <-every.C:
			}
		}
		cancel()
	})
	return func() {
		close(quit)
		wg.Wait()
	}
}

// repaired adds the result of a partition to the job.
func (k *Keeper) repaired(t Tally) {
	k.mu.Lock()
	defer k.mu.Unlock()
	j := k.job
	j.Done++
	j.add(&t)
	if t.Complete {
		return
	}
	j.Complete = false
	j.Incomplete++
	if len(j.Errors) < maxErrors && !slices.Contains(j.Errors, t.Reason) {
		j.Errors = append(j.Errors, t.Reason)
	}
}

func (k *Keeper) serveRepair(ctx context.Context, r *ring.Ring, m *reader) ([]byte, error) {
	p := ring.Partition(m.Uint16())
	if m.Failed() || int(p) >= r.Q {
		return nil, errMalformed
	}
	t := k.Round(ctx, []ring.Partition{p})[0]
	out := binary.BigEndian.AppendUint64(nil, uint64(t.Keys))
	out = binary.BigEndian.AppendUint64(out, uint64(t.Differing))
	out = binary.BigEndian.AppendUint64(out, uint64(t.Moved))
	return append(append(out, flag(t.Complete, 1)), t.Reason...), nil
}
