package replog

import (
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
)

// Tenures tells a Log when to lead. Packages election and term decide that.
type Tenures interface {
	// Tenure returns the term in which this node has the lead and the tenure of a partition, or 0. No other node has had
	// that term. Tenure is called for each turn, also under the partition's mutex. It must not block.
	Tenure(p ring.Partition) vclock.Term
	// EndTenure ends a tenure in which the log cannot lead any more, so that the next request asks for a new term.
	EndTenure(p ring.Partition, term vclock.Term)
	// WantLeader starts an election if the leader is lost. A leader with a hole looks for a successor. It must not block.
	WantLeader(p ring.Partition)
	// Promise has the node promise a term of the log. It comes before the store gets a record of that term.
	Promise(p ring.Partition, term vclock.Term) error
}

func (l *Log) tenure() vclock.Term { return l.o.Tenures.Tenure(l.o.Partition) }

func (l *Log) campaignTerm() vclock.Term { return vclock.Term(l.campaign.Load()) }

// followTenure campaigns when this node has got a tenure, and resigns when it has lost that. A replica whose disk refuses
// writes does not lead either. Each term has one campaign, so followTenure returns the term of a tenure that is spent, or 0.
// The caller holds mu.
func (l *Log) followTenure() (spent vclock.Term) {
	tenure := l.tenure()
	if l.disk.refuses() {
		tenure = 0
	}
	if term := l.campaignTerm(); term != 0 && (term != tenure || term != l.node.Term()) {
		l.resign()
	}
	switch {
	case tenure == l.campaignTerm():
	case tenure <= l.node.Term():
		return tenure
	case l.node.CampaignIn(tenure):
		l.campaign.Store(uint32(tenure))
		l.reportStored()
		l.noteChange()
	}
	return 0
}

// resign ends a leadership or a candidacy. The caller holds mu.
func (l *Log) resign() {
	l.node.Resign()
	l.campaign.Store(0)
	l.noteChange()
}
