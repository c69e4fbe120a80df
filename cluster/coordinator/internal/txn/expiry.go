package txn

import (
	"time"

	"kvstore/cluster/coordinator/internal/writes"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/owner/term"
)

// A step that meets message.ErrExpiring voids its run. The transaction leaves its group, and waits without claims.

// expiryWait is what a detached transaction knows about that wait.
type expiryWait struct {
	since    time.Time // zero before the first one
	nextTime time.Time // of the next run; zero for that of its first step
}

// runStrict runs the present step on a strict key.
func (k *workingCopy) runStrict() (inherited int64, err error) {
	for {
		inherited, err = k.p.runner.RunStrict(&k.s, &k.s.Object, false)
		switch left, isBrief := k.p.runner.Doubt(); {
		case err != message.ErrExpiring:
			return inherited, err
		case k.p.b.claim == nil:
			return 0, errDetach
		case !isBrief:
			return 0, err
		default:
			time.Sleep(left)
		}
	}
}

// awaitExpiry comes between two runs. With many keys, each run could meet another one that has just expired. So after
// the longest wait for one key, the runs keep their time.
func (d *detached) awaitExpiry(runBegan time.Time) {
	if d.expiry.since.IsZero() {
		d.expiry.since = runBegan
	}
	if time.Since(d.expiry.since) > term.ExpiryMargin {
		d.expiry.nextTime = d.local.now
	}
	d.job.NoteIdle()
	d.sleep(writes.LookAtExpiry)
	d.excuse(time.Since(runBegan))
}
