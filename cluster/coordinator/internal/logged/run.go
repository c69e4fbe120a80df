package logged

import (
	"errors"

	"kvstore/cluster/coordinator/lineage"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/raft"
	"kvstore/cluster/replica"
	"kvstore/cluster/replog"
	"kvstore/cluster/vclock"
	"kvstore/storage/invariant"
)

// Run is the place of a write, a transaction or a burst in a log. *Run is a replica.Proposer. The zero Run is not logged,
// so its owner stores and replicates its effects itself. One goroutine at a time uses a Run.
type Run struct {
	log        *replog.Log
	partitions int // of the ring by which the log was chosen
	admitted   replog.Run
	term       vclock.Term // of admitted, or 0
	written    uint64      // the index of the last entry that the run has proposed, or 0
	seen       uint64      // the highest index of an entry in the overlay that it has read, or 0
	signs      replog.Signatures
	isAborted  bool
}

// Begin starts a run on a log, which may be nil. It was chosen by a ring with so many partitions.
func (r *Run) Begin(log *replog.Log, partitions int) {
	if r.log != nil || log != nil {
		r.signs.Reset()
		*r = Run{log: log, partitions: partitions, signs: r.signs}
	}
}

// IsLogged reports whether the run has a log.
func (r *Run) IsLogged() bool { return r.log != nil }

// Admit reports whether the run may rely on the records that it loads from now on, or has loaded under locks that it still
// holds. After false the log does not serve in the term of the tenure, or is full; see Coordinator.AwaitAdmission.
func (r *Run) Admit(t *term.Tenure) bool {
	if r.term == t.Term {
		return true
	}
	invariant.Check(r.written == 0, "logged: a run with an entry moves to another term")
	admitted, err := r.log.Admit(t.Term, r.partitions)
	if err == nil {
		r.admitted, r.term, r.seen = admitted, t.Term, 0
	}
	return err == nil
}

// IsAdmitted reports whether Admit has succeeded under a tenure, which may be nil.
func (r *Run) IsAdmitted(t *term.Tenure) bool { return t != nil && r.term == t.Term }

// HasEntry reports whether the run has proposed one.
func (r *Run) HasEntry() bool { return r.written != 0 }

// See notes an entry that the run has read: a replica.Scratch.Pending or replica.Group.Pending.
func (r *Run) See(index uint64) { r.seen = max(r.seen, index) }

// hasSeenOnlyCommitted reports whether the values of the run are the current ones now, provided that its term is confirmed later.
func (r *Run) hasSeenOnlyCommitted() bool {
	if r.written != 0 {
		return false
	}
	return r.seen == 0 || r.log.Check(replog.MarkOf(raft.Position{Term: r.term, Index: raft.Index(r.seen)})) == replog.Done
}

// Abort says that the run ends without an effect and with an error. That may tell of a value, so it waits for the seen entries.
// It needs no majority otherwise.
func (r *Run) Abort() { r.isAborted = true }

// Log implements replica.Proposer.
func (r *Run) Log() *replica.Log {
	if r.log == nil {
		return nil
	}
	return r.log.Store()
}

// Sign adds a named write to the next entry. The reply is kept unless it is nil or too long. request is replog.Signature.Request.
func (r *Run) Sign(name lineage.Name, reply []byte, request uint64) {
	if len(reply) > lineage.MaxReply || reply == nil {
		reply, request = nil, 0
	}
	r.signs.Add(replog.Signature{Name: replog.Name(name), Request: request, Reply: reply})
}

// Unsign drops the signatures of a run that is repeated.
func (r *Run) Unsign() { r.signs.Reset() }

// ProposeSignatures makes an entry for a signed run that has had no effect on its keys.
func (r *Run) ProposeSignatures() (err error) {
	if r.written == 0 && !r.signs.IsEmpty() {
		_, err = r.Propose(nil)
	}
	return err
}

// Prepare implements replica.Preparer.
func (r *Run) Prepare(payload []byte) { r.admitted.Prepare(&r.signs, payload) }

// Propose implements replica.Proposer. It returns message.ErrMoved if the run has to be repeated, here or at the next leader.
// After message.ErrLost that is up to the client's node.
func (r *Run) Propose(payload []byte) (index uint64, err error) {
	invariant.Check(r.term != 0, "logged: a run proposes without admission")
	return r.noteProposed(r.admitted.ProposeSigned(&r.signs, payload))
}

func (r *Run) noteProposed(index uint64, err error) (uint64, error) {
	switch {
	case err == nil:
		r.written = index
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrBeforeHorizon):
		err = message.ErrMoved
	case errors.Is(err, replog.ErrBarred):
		err = message.ErrLost
	}
	return index, err
}

// mark returns what the replies of the run wait for. All its commands have arrived before its first entry, so the commit
// of an entry also confirms the term for their reads.
func (r *Run) mark() replog.Mark {
	switch {
	case r.term == 0: // it has used no key
		return replog.Mark{}
	case r.written == 0 && !r.isAborted:
		return r.admitted.Mark(r.seen)
	}
	return replog.MarkOf(raft.Position{Term: r.term, Index: raft.Index(max(r.written, r.seen))})
}
