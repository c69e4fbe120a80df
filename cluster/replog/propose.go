package replog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"kvstore/cluster/raft"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/budget"
	"kvstore/storage/invariant"
)

// ErrOverlayFull puts off a write until the applier has caught up; see AwaitAdmission. It is a replica.ErrBusy.
var ErrOverlayFull = fmt.Errorf("%w: too many writes wait for the replicated log", replica.ErrBusy)

// ErrTooLarge refuses a run whose effects no entry can hold.
var ErrTooLarge = errors.New("the effects of the command are too large for the replicated log")

// Run is an admitted write. *Run is the replica.Proposer of its task or group.
//
// A Run may serve several writes in turn, such as those of one packet. It is not for concurrent use.
type Run struct {
	// Earliest is at or before each timestamp of the effects. Admit sets it for timestamps that are issued afterwards.
	Earliest hlc.Timestamp

	log     *Log
	term    vclock.Term
	run     raft.Run
	written raft.Index // by Propose since the last Mark, or 0

	held      []byte // see Hold
	prepared  []byte // the data of the next entry, or nil; see Prepare
	isDecided bool   // see AdmitDecided
}

// Admit comes before a write reads its keys. The term is that of the tenure, which the records get too. The write has chosen the log
// by a ring with so many partitions. The errors are raft.ErrNotLeader and ErrOverlayFull.
func (l *Log) Admit(term vclock.Term, partitions int) (Run, error) {
	run, err := l.admit(term, partitions)
	if err == nil && l.isOverlayFull() {
		return Run{}, ErrOverlayFull
	}
	return run, err
}

// AdmitDecided is Admit for a later step of a transaction on several partitions, which others may have decided. So neither a
// full overlay nor a bar refuses it. Nor does a horizon: no replica agrees to one while its journal has earlier effects.
func (l *Log) AdmitDecided(term vclock.Term, partitions int) (Run, error) {
	run, err := l.admit(term, partitions)
	run.isDecided = true
	return run, err
}

func (l *Log) admit(term vclock.Term, partitions int) (Run, error) {
	l.mu.Lock()
	admitted, err := l.node.Admit(term, partitions)
	if l.mu.Unlock(); err != nil {
		return Run{}, err
	}
	return Run{Earliest: l.o.Clock.Last() + 1, log: l, term: term, run: admitted}, nil
}

// Flush has a majority flush the entries of the run before they count, whatever the policy of the disks.
func (r *Run) Flush() { r.run.IsDurable = true }

// Hold lets the entries of the run count as writes of a key for the reads of followers, although they leave its record alone.
func (r *Run) Hold(t ring.Token) { r.held = binary.LittleEndian.AppendUint32(r.held, uint32(t)) }

// Log implements replica.Proposer. The zero Run returns nil, so its task stores its effects itself.
func (r *Run) Log() *replica.Log {
	if r.log == nil {
		return nil
	}
	return r.log.store
}

// Propose implements replica.Proposer. After an error the write has had no effect. That is raft.ErrNotLeader,
// raft.ErrBeforeHorizon, ErrTooLarge, or a replica.ErrBusy.
func (r *Run) Propose(payload []byte) (index uint64, err error) {
	return r.ProposeSigned(new(Signatures), payload)
}

// ProposeSigned is Propose for named writes, which may also fail with ErrBarred. The payload may be empty.
func (r *Run) ProposeSigned(s *Signatures, payload []byte) (index uint64, err error) {
	return r.propose(s, payload, 0)
}

// ProposeUnseen is ProposeSigned for effects that pass no overlay; see replica.Entry.IsUnseen.
func (r *Run) ProposeUnseen(s *Signatures, payload []byte) (index uint64, err error) {
	return r.propose(s, payload, flagUnseen)
}

func (r *Run) entry(s *Signatures, payload []byte, flags byte) runEntry {
	return runEntry{flags | bit(r.run.IsDurable, flagDurable), s.encoded, r.held, payload}
}

func (r *Run) propose(s *Signatures, payload []byte, flags byte) (index uint64, err error) {
	l, e, data := r.log, r.entry(s, payload, flags), r.prepared
	if r.prepared = nil; data != nil {
		invariant.Check(!invariant.Enabled || bytes.HasSuffix(data, payload), "replog: a run proposes another entry than it has prepared")
		if l.store.OverlayBytes()+int64(len(data)) > maxEntry {
			return 0, ErrOverlayFull
		}
	} else if size := e.size(); size > maxInArena {
		if err := l.reserve(size); err != nil {
			return 0, err
		}
		data = e.append(nil) // unlike make, append does not clear the memory first
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if !r.isDecided && l.bars(s) {
		return 0, ErrBarred
	}
	if data == nil {
		data = l.arena.add(&e)
	}
	return r.append(data)
}

// append gives the data of an entry its index. The caller holds Log.mu.
func (r *Run) append(data []byte) (index uint64, err error) {
	l := r.log
	at, err := l.node.Propose(r.run, r.Earliest, data)
	if err != nil {
		return 0, err
	}
	r.written, l.proposed = at.Index, at
	l.idleIn.Store(0)
	l.markDue()
	return uint64(at.Index), nil
}

// reserve comes before a payload is copied that is too large for the arena.
func (l *Log) reserve(size int) error {
	switch pending := l.store.OverlayBytes(); {
	case size > maxEntry:
		return ErrTooLarge
	case pending+int64(size) > maxEntry:
		return ErrOverlayFull
	}
	if err := budget.Poll(size); err != nil {
		return fmt.Errorf("%w: %w", replica.ErrBusy, err)
	}
	return nil
}

// Mark returns what the reply of the last write waits for. That is its entry, if it has had an effect. Otherwise it is a
// read, and seen is its Scratch.Pending or Group.Pending. A division since Admit does not void that: the caller has checked under the
// locks of its keys that the node still goes by the ring of the run, so no heir has changed them here.
func (r *Run) Mark(seen uint64) Mark {
	if written := r.written; written != 0 {
		r.written = 0
		return MarkOf(raft.Position{Term: r.term, Index: written})
	}
	if m, err := r.log.BeginRead(ring.MaxPartitions); err == nil && m.term == r.term {
		return m.Seen(seen)
	}
	return Mark{term: r.term, reads: readLost}
}
