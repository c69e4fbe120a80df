package logged

import (
	"context"

	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
)

// A transaction on several partitions has two entries in the log of each; see package journal:
//
//	its vote     writes the journal, and holds its keys against the reads of followers
//	its effects  come from its working copies, or from the journal after a failure (ProposeUnseen)

// CheckBars returns message.ErrLost if the log may bar a signature of the run. It comes before a vote, under the locks of the keys.
// An inquiry that comes later waits for the journal.
func (r *Run) CheckBars() error {
	if !r.signs.IsEmpty() && r.log.Bars(&r.signs) {
		return message.ErrLost
	}
	return nil
}

// Signatures returns those of the run, for ProposeUnseen. The result is valid until the next change.
func (r *Run) Signatures() []byte { return r.signs.Encoded() }

// AdmitDecided is Admit for a write of a journal, or for the effects that it has. isDurable has a majority flush the entry. The
// error is message.ErrMoved.
func (r *Run) AdmitDecided(t *term.Tenure, isDurable bool) error {
	if r.log == nil {
		return message.ErrMoved
	}
	admitted, err := r.log.AdmitDecided(t.Term, r.partitions)
	if err != nil {
		return message.ErrMoved
	}
	if r.admitted, r.term = admitted, t.Term; isDurable {
		r.admitted.Flush()
	}
	return nil
}

// Vote says that the entry of the run is the first one with some effects, on some keys. made is their earliest timestamp, or 0.
// Propose refuses a vote whose effects a horizon has passed.
func (r *Run) Vote(keys []ring.Token, made hlc.Timestamp) {
	if made != 0 {
		r.admitted.Earliest = min(r.admitted.Earliest, made)
	}
	for _, t := range keys {
		r.admitted.Hold(t)
	}
}

// ProposeUnseen makes an entry of the effects and signatures that a journal has. No run may use their keys until AwaitApplied
// has succeeded. The errors are those of Propose.
func (r *Run) ProposeUnseen(effects []replica.Effect, signatures []byte) error {
	r.signs.AddEncoded(signatures)
	_, err := r.noteProposed(r.admitted.ProposeUnseen(&r.signs, replica.AppendPayload(nil, effects)))
	return err
}

// Proposed returns a run for Coordinator.Await that stands for this one, which may then begin again.
func (r *Run) Proposed() Run {
	return Run{log: r.log, admitted: r.admitted, term: r.term, written: r.written, seen: r.seen}
}

// AwaitApplied follows the commit of the run. It waits a moment until the store has its entry, or returns op.ErrTimeout.
func (r *Run) AwaitApplied(ctx context.Context) error {
	if !r.log.AwaitApplied(ctx, r.written) {
		return op.ErrTimeout
	}
	return nil
}
