package journal

import "kvstore/cluster/owner/term"

// Method is a request about one run to the present leader of a partition. It may be repeated. The leader
// answers with what a majority has confirmed in its term. Messages carry these numbers.
type Method uint8

// The methods.
const (
	Ask   Method = 1 // has the journal the entry? After "no" it never gets it
	Apply Method = 2 // stores the effects at a majority, if the entry has any
	Drop  Method = 3 // removes the entry; "yes" proves that no leader has applied it
	Empty Method = 4 // has a majority store an empty journal; the number of the ID is the epoch of a preparing ring
)

// Outcome is what Finish has found out.
type Outcome uint8

// The outcomes.
const (
	Unknown   Outcome = iota // the run has all its effects or none, now or later
	Committed                // a majority of each partition has stored the effects
	Aborted                  // the run never has an effect
)

// Poll sends a request to all partitions of a run, and counts the answers that arrive in time.
type Poll func(Method) (yes, no int)

// Finish commits or aborts a run whose votes may have begun. isCommitted says that the caller has seen all of
// them. keeps reports whether a rule is in force.
func Finish(run Run, isCommitted bool, poll Poll, keeps func(term.Rule) bool) Outcome {
	all := len(run.Partitions)
	yes, no := all, 0
	if !isCommitted {
		yes, no = poll(Ask)
	}
	switch {
	case yes == all, yes > 0 && !keeps(term.All):
		if yes, no = poll(Apply); yes+no < all && keeps(term.Keep) {
			return Unknown
		}
		poll(Drop)
		return Committed
	case no > 0: // either a vote is missing for good, or another node has committed and dropped the run
		if unapplied, _ := poll(Drop); unapplied > 0 || !keeps(term.Proof) {
			return Aborted
		}
	}
	return Unknown
}
