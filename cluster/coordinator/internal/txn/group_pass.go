package txn

import (
	"slices"
	"time"

	"kvstore/cluster/coordinator/internal/writes"
	"kvstore/cluster/ring"
)

// A run waits for the keys of all its transactions, and holds the others meanwhile. So a transaction whose key is
// taken stays out of the run. It does so for one entry of the journal and for one script, or it could starve.

// lookAtScripts is how often a group looks again if all its transactions wait for scripts.
const lookAtScripts = time.Millisecond

// passing is what a transaction in a group has stayed out for.
type passing struct {
	script     *writes.Claim
	forJournal bool
}

// passBlocked leaves such transactions to a later run. None may remain.
func (p *sharedProgram) passBlocked() {
	n := moveBehind(p.txns, (*groupedTxn).awaitsScript)
	if free := moveBehind(p.txns[:n], (*groupedTxn).awaitsJournal); free > 0 {
		n = free
	}
	if p.first = p.txns[0].own.job; n < len(p.txns) {
		p.putBack(n)
	}
}

// moveBehind moves the transactions that match to the end, and returns the number of the others, which keep their order.
func moveBehind(txns []*groupedTxn, matches func(*groupedTxn) bool) (others int) {
	for i, m := range txns {
		if !m.own.tiesAll || !matches(m) {
			txns[others], txns[i] = m, txns[others]
			others++
		}
	}
	return others
}

func (m *groupedTxn) awaitsScript() bool {
	for _, t := range m.own.tiedKeys {
		if l := m.own.c.writes.ClaimOfScript(t); l != nil && (m.script == nil || m.script == l) {
			m.script = l
			return !m.isLate()
		}
	}
	return false
}

func (m *groupedTxn) awaitsJournal() bool {
	if m.forJournal {
		return false
	}
	to := &m.own.job.To
	m.forJournal = slices.ContainsFunc(m.own.tiedKeys, func(t ring.Token) bool { return m.own.c.IsInJournal(to.View, to.Partition, t) })
	return m.forJournal
}
