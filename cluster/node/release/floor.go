package release

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
)

// FloorFormat is the format of a directory whose upgrade to the previous release is final. This release has no
// code for the rules before it.
const FloorFormat = rpc.Oldest - formatOffset

// askWithin bounds how long a start waits for a member whose machine may be dead.
const askWithin = 3 * time.Second

// ErrLocksOut refuses a start that would end the connections of a running member for good.
var ErrLocksOut = errors.New("this release would lock out a running member")

// Floor checks the members of a cluster that is below FloorFormat, before a node of this release meets them.
type Floor struct {
	Self ring.NodeID
	// Ask is rpc.VersionQuery.Ask.
	Ask    func(context.Context, *ring.Member) (version uint16, err error)
	Logger zerolog.Logger
}

// Check returns ErrLocksOut if a member runs a release before the previous one. It logs the members of which that
// is unknown: a dead machine must not prevent a start.
func (f Floor) Check(ctx context.Context, r *ring.Ring) error {
	ctx, cancel := context.WithTimeout(ctx, askWithin)
	defer cancel()
	others := slices.DeleteFunc(slices.Clone(r.Members), func(m ring.Member) bool { return m.ID == f.Self || m.State == ring.Removed })
	versions, errs := make([]uint16, len(others)), make([]error, len(others))
	var wg sync.WaitGroup
	for i := range others {
		wg.Go(func() { versions[i], errs[i] = f.Ask(ctx, &others[i]) })
	}
	wg.Wait()
	var old []string
	for i, m := range others {
		switch {
		case errs[i] == nil && versions[i] < rpc.Oldest:
			old = append(old, m.Name)
		case errs[i] != nil && !errors.Is(errs[i], rpc.ErrNotRunning):
			f.Logger.Warn().Err(errs[i]).Str("node", m.Name).
				Msg("the release of a member is unknown; if it is older than 0.10.0, the cluster refuses that member until it is upgraded")
		}
	}
	if old == nil {
		return nil
	}
	slices.Sort(old)
	return fmt.Errorf("%w: a release before 0.10.0 runs at %s; upgrade all nodes to 0.10.0 first, or stop all nodes and start them with this release",
		ErrLocksOut, strings.Join(old, ", "))
}
