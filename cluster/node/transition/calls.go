package transition

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/internal/pace"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
	"kvstore/config/profile"
)

// A request is, in big endian:
//
//	step 1 | epoch of the caller's ring 8 | partition 2
//
// Only stepCompare uses the partition. Only stepSurvey has an answer:
//
//	Options.Named 1 | the error of Options.CheckStrict as text
const (
	stepSurvey = iota
	stepDrain
	stepCompare
	// The others are those of the switch to logs, in protocol 18.
	stepCheck
	stepAwaitWrites
	stepClose
	stepFlush
	stepAdopt
)

func request(step byte, r *ring.Ring, p ring.Partition) []byte {
	return binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint64([]byte{step}, uint64(quorum.EpochOf(r))), uint16(p))
}

// Serve takes a step for another node, once this node has the ring of that one.
func (k *Keeper) Serve(ctx context.Context, from ring.NodeID, body []byte) ([]byte, error) {
	in := codec.NewReader(body)
	step, epoch, p := in.Byte(), ring.Epoch(in.Uint64()), ring.Partition(in.Uint16())
	if in.Failed() {
		return nil, call.ErrMalformed
	}
	r, err := k.o.Await(ctx, from, epoch)
	switch {
	case err != nil:
		return nil, err
	case step == stepSurvey:
		answer := []byte{byte(k.o.Named)}
		if err := k.o.CheckStrict(); err != nil {
			answer = append(answer, strings.ReplaceAll(err.Error(), "\n", "; ")...)
		}
		return answer, nil
	case step == stepDrain:
		return nil, k.o.Drain(ctx, r)
	case step == stepCompare && int(p) < r.Q:
		return nil, k.compareHere(ctx, r, p)
	case step >= stepCheck:
		return nil, k.serveSwitch(ctx, step, r, epoch)
	}
	return nil, call.ErrMalformed
}

// compareHere compares this node with the later replicas of a partition. A comparison works in both directions.
func (k *Keeper) compareHere(ctx context.Context, r *ring.Ring, p ring.Partition) error {
	if r.Agreement == ring.Switching { // clients wait
		ctx = pace.Urgent(ctx)
	}
	replicas := r.Replicas(p)
	for _, id := range replicas[slices.Index(replicas, k.o.Self)+1:] {
		if err := k.o.Compare(ctx, p, id); err != nil {
			return fmt.Errorf("compare partition %d with %s: %w", p, r.Member(id).Name, err)
		}
	}
	return nil
}

// report is what a member says of its configuration.
type report struct {
	name      string
	named     profile.Profile
	objection string // to the profile redis
}

type reports []report

// naming returns the sorted names of the members whose configuration names a profile.
func (rs reports) naming(p profile.Profile) (names []string) {
	for _, r := range rs {
		if r.named == p {
			names = append(names, r.name)
		}
	}
	slices.Sort(names)
	return names
}

// checkStrict returns the first objection to the profile redis.
func (rs reports) checkStrict() error {
	if i := slices.IndexFunc(rs, func(r report) bool { return r.objection != "" }); i >= 0 {
		return fmt.Errorf("%s has %s", rs[i].name, rs[i].objection)
	}
	return nil
}

// survey returns the reports of all members, or an error.
func (k *Keeper) survey(ctx context.Context, r *ring.Ring) (reports, error) {
	if err := k.checkConnected(r); err != nil {
		return nil, err
	}
	rs := make(reports, len(present(r)))
	return rs, eachMember(r, func(i int, m ring.Member) error {
		answer, err := k.o.Ask(ctx, m.ID, request(stepSurvey, r, 0))
		if err != nil || len(answer) == 0 {
			return cmp.Or(err, call.ErrMalformed)
		}
		rs[i] = report{m.Name, profile.Profile(answer[0]), string(answer[1:])}
		return nil
	})
}

// askAll returns nil once all members have taken a step.
func (k *Keeper) askAll(ctx context.Context, r *ring.Ring, step byte) error {
	return eachMember(r, func(_ int, m ring.Member) error {
		_, err := k.o.Ask(ctx, m.ID, request(step, r, 0))
		return err
	})
}

// maxCompared is how many partitions a member compares at a time. Equal replicas cost a round trip, and little work.
// maxUrgent holds while clients wait.
const maxCompared, maxUrgent = 8, 64

// compare has each member compare its partitions with their other replicas.
func (k *Keeper) compare(ctx context.Context, r *ring.Ring) error {
	return eachMember(r, func(_ int, m ring.Member) error {
		group, ctx := errgroup.WithContext(ctx)
		if group.SetLimit(maxCompared); r.Agreement == ring.Switching {
			group.SetLimit(maxUrgent)
		}
		for p := range ring.Partition(r.Q) {
			if r.Holds(p, m.ID) {
				group.Go(func() error {
					_, err := k.o.Ask(ctx, m.ID, request(stepCompare, r, p))
					return err
				})
			}
		}
		return group.Wait()
	})
}

// eachMember calls fn for all present members side by side, and returns the first error.
func eachMember(r *ring.Ring, fn func(index int, m ring.Member) error) error {
	members := present(r)
	errs := make([]error, len(members))
	var wg sync.WaitGroup
	for i, m := range members {
		wg.Go(func() { errs[i] = fn(i, m) })
	}
	wg.Wait()
	return cmp.Or(errs...)
}
