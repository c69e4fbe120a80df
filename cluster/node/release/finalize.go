package release

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
)

// surveyEvery is how often a node that is not final asks the members.
const surveyEvery = time.Minute

// Finalize makes the upgrade final, and tells all members. It reports whether this node was not final before.
// A member that does not answer prevents it, because the operator may be taking that one back.
func (g *Gate) Finalize(ctx context.Context) (changed bool, err error) {
	if changed = !g.isFinal(); changed {
		if err := g.survey(ctx); err != nil && !g.isFinal() {
			return false, fmt.Errorf("nothing was changed: %w; all members have to run this release and answer", err)
		}
		if err := g.raise(g.o.Newest); err != nil {
			return false, fmt.Errorf("change the format of the directory: %w", err)
		}
		g.o.Logger.Info().Msg("the upgrade is final: the cluster cannot go back to the previous release")
	}
	_ = g.survey(ctx) // a member that misses this asks by itself
	return changed, nil
}

// Run finalizes the upgrade when it is due. It returns when the node is final, or ends.
func (g *Gate) Run() {
	for !g.isFinal() {
		select {
		case <-g.ctx.Done():
			return
		case <-time.After(min(surveyEvery, g.o.WayBack)):
		}
		if !g.isFinal() && g.survey(g.ctx) == nil && !g.o.Now().Before(g.due()) {
			_, _ = g.Finalize(g.ctx) // the next round tries again
		}
	}
}

func (g *Gate) due() time.Time {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.lastUpgraded.Add(g.o.WayBack)
}

// Status tells an operator what the upgrade waits for. It returns "" if the node is final, or has no ring.
func (g *Gate) Status() string {
	if g.isFinal() || g.o.Ring() == nil {
		return ""
	}
	const open = "the upgrade is not final, so the cluster can go back to the previous release"
	if _, missing := g.members(); missing != nil {
		return fmt.Sprintf("%s; %v", open, missing)
	}
	return fmt.Sprintf("%s until kvstore cluster finalize, or until %s", open, g.due().UTC().Format("2006-01-02 15:04 MST"))
}

// members returns the other members that can be asked, and an error that names those that hold up the upgrade.
func (g *Gate) members() (connected []ring.NodeID, missing error) {
	r := g.o.Ring()
	if r == nil {
		return nil, op.ErrNotReady
	}
	var reasons []string
	for _, m := range r.Members {
		switch speaks := g.o.Speaks(m.ID); {
		case m.ID == g.o.Self, m.State == ring.Removed:
		case speaks == 0:
			reasons = append(reasons, m.Name+" cannot be reached")
		case speaks < g.o.Newest:
			reasons = append(reasons, m.Name+" runs the previous release")
			fallthrough
		default:
			connected = append(connected, m.ID)
		}
	}
	if len(reasons) > 0 {
		slices.Sort(reasons)
		missing = errors.New(strings.Join(reasons, ", "))
	}
	return connected, missing
}

// survey exchanges states with the members. It returns nil if all run this release and have answered.
func (g *Gate) survey(ctx context.Context) error {
	connected, missing := g.members()
	errs := make([]error, len(connected))
	var wg sync.WaitGroup
	for i, id := range connected {
		wg.Go(func() { errs[i] = g.exchange(ctx, id) })
	}
	wg.Wait()
	return cmp.Or(missing, cmp.Or(errs...))
}

// Meet learns the state of a node that has connected, before requests use the connection.
func (g *Gate) Meet(ctx context.Context, id ring.NodeID) error {
	if g.isFinal() || g.o.Speaks(id) == 0 {
		return nil
	}
	return g.exchange(ctx, id)
}

// Join learns the state of a cluster before this node joins it. ask calls Serve of a member. If the cluster is below
// FloorFormat, checkFloor has to pass, because the members will learn the state of this node.
func (g *Gate) Join(ask func(body []byte) ([]byte, error), checkFloor func() error) error {
	answer, err := ask(make([]byte, stateSize)) // this state changes nothing
	if err == nil {
		err = g.learn(answer)
	}
	if err == nil && binary.BigEndian.Uint16(answer) < rpc.Oldest {
		err = checkFloor()
	}
	return err
}

func (g *Gate) exchange(ctx context.Context, id ring.NodeID) error {
	answer, err := g.o.Ask(ctx, id, g.state())
	if err != nil {
		return err
	}
	return g.learn(answer)
}

// Serve takes the state of another node, and answers with that of this one.
func (g *Gate) Serve(_ context.Context, _ ring.NodeID, body []byte) ([]byte, error) {
	if err := g.learn(body); err != nil {
		return nil, err
	}
	return g.state(), nil
}

// A state is, in big endian:
//
//	Gate.Oldest 2 | Options.Upgraded in Unix milliseconds 8
const stateSize = 10

func (g *Gate) state() []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint16(nil, g.Oldest()), uint64(g.o.Upgraded.UnixMilli()))
}

func (g *Gate) learn(state []byte) error {
	if len(state) < stateSize {
		return errors.New("malformed state of an upgrade")
	}
	if final := min(binary.BigEndian.Uint16(state), g.o.Newest); final > g.Oldest() {
		// A node with a full disk must still meet the others. Run tries again.
		if err := g.raise(final); err != nil {
			g.o.Logger.Warn().Err(err).Msg("the upgrade is final, but the directory cannot take the new format yet")
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if at := time.UnixMilli(int64(binary.BigEndian.Uint64(state[2:]))); at.After(g.lastUpgraded) {
		g.lastUpgraded = at
	}
	return nil
}
