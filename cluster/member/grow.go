package member

import (
	"context"
	"errors"

	"kvstore/cluster/ring"
)

// growing makes a change of the ring. If the change needs more partitions, it has them doubled and tries again.
// That may happen several times, because further nodes may have come meanwhile.
func (s *shared) growing(ctx context.Context, change func() (*ring.Ring, error)) (*ring.Ring, error) {
	for {
		r, err := change()
		needs, isOutgrown := errors.AsType[ring.Outgrown](err)
		if !isOutgrown {
			return r, err
		}
		s.log.Info().Int("partitions", needs.Q).Msg("the nodes are about to divide the data, so the partitions are doubled first")
		if err := s.o.Grow(ctx, needs.Q); err != nil {
			return nil, err
		}
	}
}
