package call

import (
	"context"
	"errors"
)

// outlastsVerdict marks the context of calls that wait for a lost node until its connection ends.
type outlastsVerdict struct{}

// UntilEnough runs work that does without lost nodes if it can. If it fails with ErrLost, it runs once more, and its calls
// then wait until their connections end. So a brief stall of too many nodes makes the work slow, and does not fail it.
func UntilEnough(ctx context.Context, work func(context.Context) error) error {
	if err := work(ctx); !errors.Is(err, ErrLost) || ctx.Err() != nil {
		return err
	}
	return work(context.WithValue(ctx, outlastsVerdict{}, true))
}

// heedsVerdict reports whether a call ends as soon as its node is lost.
func (c *Calls) heedsVerdict(ctx context.Context, method Method) bool {
	return method.endsWithVerdict() && c.o.UntilLost != nil && ctx.Value(outlastsVerdict{}) == nil
}
