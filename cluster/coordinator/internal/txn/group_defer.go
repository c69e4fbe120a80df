package txn

import (
	"time"

	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
)

// The last steps of a pipeline decide nothing but its reply. So in a shared run they need neither a guess nor a round
// trip of their own. They travel with those of all other transactions, and the replies are made after the last program.

// MayDefer implements op.Deferrer.
func (m *groupedTxn) MayDefer() bool { return m.own.usesOtherNodes && m.slow.guesser != nil }

// DoLast implements op.Deferrer.
func (m *groupedTxn) DoLast(steps []op.Step, reply func(out []byte) []byte) error {
	m.slow.defers = true
	err := m.Do(steps)
	if m.slow.defers = false; err == nil {
		m.deferred = reply
	}
	return err
}

// completeDeferred gets the results of all steps, and then the replies and signatures that have waited for them. Later
// transactions may have built on the effects of one that leaves now, so the run is void then.
func (p *sharedProgram) completeDeferred(t *txn) {
	hasLeaver := false
	for _, m := range p.txns {
		reply := m.deferred
		if m.deferred = nil; reply == nil || t.err != nil {
			continue
		}
		if t.err = t.slow.checkGuesses(); t.err != nil {
			continue
		}
		m.began, t.steps, t.job = time.Now(), 0, m.own.job
		t.job.SetReply(reply(t.job.Reply()))
		if m.hasEffects && !m.leaves && !m.discarded {
			m.signOrLeave()
		}
		m.leaves = m.leaves || m.discarded
		hasLeaver = hasLeaver || m.leaves
	}
	if hasLeaver && t.err == nil {
		t.err = message.ErrConflict
	}
}
