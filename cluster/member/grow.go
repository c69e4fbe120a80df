package member

import (
	"context"
	"errors"

	"kvstore/cluster/ring"
)

// growing makes a change of the ring. If the change needs more partitions, it has them doubled and tries again.
func (s *shared) growing(ctx context.Context, change func() (*ring.Ring, error)) (*ring.Ring, error) {
	r, err := change()
	if !errors.Is(err, ring.ErrOutgrown) {
		return r, err
	}
	s.log.Info().Int("partitions", ring.DefaultPartitions).Msg("the nodes are about to divide the data, so the partitions are doubled first")
	if err := s.o.Grow(ctx); err != nil {
		return nil, err
	}
	return change()
}
