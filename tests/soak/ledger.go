package soak

import (
	"fmt"
	"maps"
	"slices"
)

// ledger is the model of a queue or a consumer group. Jobs have the numbers 1, 2, 3 and so on.
type ledger struct {
	// exact demands each job once and in order, as strict mode does. The default mode may repeat a
	// few jobs when a node fails.
	exact bool

	last     int          // the newest job
	owed     []int        // added and not delivered, oldest first
	doubtful map[int]bool // jobs whose addition or completion has failed; each may come once more
	repeats  int
}

// fewRepeats is how many jobs of a thousand the default mode may repeat, and how many in a short run.
const fewRepeats = 3

func newLedger(exact bool) *ledger { return &ledger{exact: exact, doubtful: map[int]bool{}} }

// add records the next job. Without an acknowledgement, its fate is unknown.
func (l *ledger) add(acknowledged bool) {
	if l.last++; acknowledged {
		l.owed = append(l.owed, l.last)
	} else {
		l.doubt(l.last)
	}
}

// doubt allows one more delivery of a job.
func (l *ledger) doubt(job int) { l.doubtful[job] = true }

// deliver records that a consumer has got a job.
func (l *ledger) deliver(job int) error {
	switch at := slices.Index(l.owed, job); {
	case job < 1 || job > l.last:
		return fmt.Errorf("job %d was never added", job)
	case at > 0 && l.exact:
		return fmt.Errorf("job %d came before job %d", job, l.owed[0])
	case at >= 0:
		l.owed = slices.Delete(l.owed, at, at+1)
	case l.doubtful[job]:
		delete(l.doubtful, job)
	case l.exact:
		return fmt.Errorf("job %d came twice", job)
	default:
		l.repeats++
	}
	return nil
}

// close checks the ledger of a queue that is empty.
func (l *ledger) close() error {
	if len(l.owed) > 0 {
		return fmt.Errorf("the jobs %v are lost; in doubt are %v", l.owed, slices.Sorted(maps.Keys(l.doubtful)))
	}
	if l.repeats > fewRepeats*(1+l.last/1000) {
		return fmt.Errorf("%d of %d jobs came twice", l.repeats, l.last)
	}
	return nil
}
