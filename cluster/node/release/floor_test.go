package release

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rs/zerolog"

	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
)

func TestFloor(t *testing.T) {
	ask := func(ctx context.Context, m *ring.Member) (uint16, error) {
		switch m.Name {
		case "previous":
			return rpc.Oldest, nil
		case "stopped":
			return 0, rpc.ErrNotRunning
		case "silent":
			<-ctx.Done()
			return 0, ctx.Err()
		}
		return rpc.Oldest - 1, nil
	}
	for _, c := range []struct{ members, refusal, warning string }{
		{members: "self previous stopped removed"},
		{members: "self previous silent", warning: `"node":"silent"`},
		{members: "self old previous older", refusal: "runs at old, older; upgrade all nodes to 0.10.0 first"},
	} {
		synctest.Test(t, func(t *testing.T) {
			r, log := new(ring.Ring), new(strings.Builder)
			for i, name := range strings.Fields(c.members) {
				if r.Members = append(r.Members, ring.Member{ID: ring.NodeID(i), Name: name}); name == "removed" {
					r.Members[i].State = ring.Removed
				}
			}
			err := Floor{Ask: ask, Logger: zerolog.New(log)}.Check(t.Context(), r)
			if errors.Is(err, ErrLocksOut) != (c.refusal != "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
				t.Errorf("%s: %v", c.members, err)
			}
			if (log.Len() > 0) != (c.warning != "") || !strings.Contains(log.String(), c.warning) {
				t.Errorf("%s: logged %q", c.members, log)
			}
		})
	}
}
