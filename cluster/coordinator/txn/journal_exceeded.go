package txn

import (
	"fmt"
	"time"

	"kvstore/cluster/op"
)

// A strict transaction that is too large for the journal commits without it, so a failure can store it in part.
// The node of the program counts and logs that, or refuses the transaction.

var errExceedsJournal = fmt.Errorf("the transaction writes more than %d MiB, and replication.refuse_large_transactions is set; nothing was written",
	maxEntries>>20)

// largeLogPeriod keeps an application with many such transactions from flooding the log.
const largeLogPeriod = time.Minute

// commitLarge is commit for such a transaction. A flush cannot be undone, so a refusal behind one would tear it for certain.
func (d *detached) commitLarge(plan commitPlan) error {
	node := d.c.node
	if node.RefusesLargeTransactions() && !d.flushed {
		return errExceedsJournal
	}
	err := d.commitUnlessLull(plan)
	if err == nil || op.MayHaveWritten(err) {
		count := node.Metrics.LargeTransactions.Add(1)
		d.c.largeLog.Warn().Uint64("count", count).Int("slot", int(d.runVotes.first.Slot())).
			Msg("a transaction was too large to be all or nothing; see replication.refuse_large_transactions")
	}
	return err
}
