package erasure

import (
	"context"
	"time"

	"kvstore/cluster/internal/work"
	"kvstore/storage/jobs"
)

// The pause between attempts is an eighth of the time since the first one, within these bounds.
const shortestPause, longestPause = 20 * time.Millisecond, 2 * time.Second

// patience repeats attempts until they have made no progress for jobs.Patience, which covers the restart of a node.
type patience struct{ until time.Time }

func newPatience() *patience {
	p := new(patience)
	p.renew()
	return p
}

// renew notes progress.
func (p *patience) renew() { p.until = time.Now().Add(jobs.Patience) }

// repeat calls attempt until it succeeds, and at least once. Otherwise it returns the last error.
func (p *patience) repeat(ctx context.Context, attempt func() error) error {
	for began := time.Now(); ; {
		err := attempt()
		if err == nil || time.Now().After(p.until) {
			return err
		}
		if !work.Sleep(ctx.Done(), min(max(time.Since(began)/8, shortestPause), longestPause)) {
			return ctx.Err()
		}
	}
}
