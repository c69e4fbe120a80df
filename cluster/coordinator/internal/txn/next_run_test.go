package txn

import (
	"testing"

	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
)

func TestPlanNextRun(t *testing.T) {
	for name, c := range map[string]struct {
		run     endedRun
		next    nextRun
		outcome error
	}{
		"a commit":                      {endedRun{isLate: true}, noRun, nil},
		"an error that stays":           {endedRun{err: op.ErrTxnTooLarge}, noRun, op.ErrTxnTooLarge},
		"a conflict after a flush":      {endedRun{err: message.ErrConflict, isLast: true}, noRun, message.ErrConflict},
		"a lull":                        {endedRun{err: errLull, isLate: true}, runAfterLull, nil},
		"a full journal":                {endedRun{err: errNoRoom, isLate: true}, runInRoom, nil},
		"a flush":                       {endedRun{err: errFlush}, runAfterFlush, nil},
		"a flush, late":                 {endedRun{err: errFlush, isLate: true}, noRun, op.ErrContended},
		"an unknown outcome":            {endedRun{err: op.ErrTimeout}, redoRun, nil},
		"a conflict":                    {endedRun{err: message.ErrGaveWay, number: minRuns}, runAtOnce, nil},
		"a conflict, late":              {endedRun{err: message.ErrConflict, number: minRuns, isLate: true}, noRun, op.ErrContended},
		"a first conflict, late":        {endedRun{err: message.ErrConflict, number: 1, isLate: true}, runAtOnce, nil},
		"a conflict that teaches, late": {endedRun{err: message.ErrConflict, number: minRuns, isLate: true, hasLearnt: true}, runAtOnce, nil},
		"many conflicts":                {endedRun{err: message.ErrConflict, number: maxRuns}, runAfterTick, nil},
		"a full disk":                   {endedRun{err: op.ErrFull, refusal: op.ErrFull, newRefusal: true, isLate: true}, runAtOnce, nil},
		"no other disk":                 {endedRun{err: op.ErrNoQuorum, refusal: op.ErrFull}, noRun, op.ErrFull},
		"a new ring":                    {endedRun{err: message.ErrMoved}, runAfterRing, nil},
		"a new ring, late":              {endedRun{err: message.ErrMoved, isLate: true}, noRun, op.ErrChanging},
		"a lost node":                   {endedRun{err: message.ErrPeerLost}, runAfterRing, nil},
		"a lost node, late":             {endedRun{err: message.ErrPeerLost, isLate: true}, noRun, op.ErrNoQuorum},
	} {
		if next, outcome := planNextRun(c.run); next != c.next || outcome != c.outcome {
			t.Errorf("%s: %d, %v; want %d, %v", name, next, outcome, c.next, c.outcome)
		}
	}
}
