package migrate

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"kvstore/server/migrate/group"
)

// fromCluster is a cluster as an origin.
type fromCluster struct {
	clusterSide
	all members // as of the last plan
}

func (k *fromCluster) connect(ctx context.Context) error {
	t, err := k.cluster.track(ctx, &k.c.noticed)
	if err == nil {
		k.links = links{t}
	}
	return err
}

func (k *fromCluster) survey(ctx context.Context) (stock, error) {
	s, err := k.clusterSide.survey(ctx)
	if err != nil {
		return s, err
	}
	return s, k.node().dbs.checkReach(k.node().Conn, k.name, s.keys > 0)
}

func (k *fromCluster) awaitNotices(ctx context.Context) error {
	return k.all.awaitNotices(ctx, k.node())
}

func (k *fromCluster) plan(ctx context.Context, pause time.Duration) (_ handover, err error) {
	k.all, err = k.cluster.findMembers(ctx, k.node().Conn)
	return &clusterHandover{from: k, length: pause, before: map[string]counts{}}, err
}

// clusterHandover pauses all nodes. Notices alone do not show a later write, because keys go on expiring. So it
// counts the commands of the nodes, and takes only the names from the notices.
type clusterHandover struct {
	from   *fromCluster
	length time.Duration
	pause  group.Pause
	writes []string          // the names of the commands that write
	before map[string]counts // the calls of each process at the cut-over
}

func (h *clusterHandover) begin(ctx context.Context) error {
	if h.length > 0 {
		if err := h.from.all.pause(ctx, &h.pause); err != nil {
			return fatal{fmt.Errorf("cannot pause %s; stop its writers and use --pause 0: %w", h.from, err)}
		}
	}
	return cmp.Or(h.from.all.awaitScripts(ctx), sleep(ctx, h.from.cluster.settle))
}

func (h *clusterHandover) attend(context.Context) {}

func (h *clusterHandover) release(ctx context.Context) { h.pause.Release(ctx) }

func (h *clusterHandover) nextStep() string {
	if h.length == 0 {
		return ""
	}
	if s := h.from.cluster.dbs; s.isOne {
		return s.nextStep(h.from.String(), h.from.c.to.String(), h.length)
	}
	return fmt.Sprintf("%s holds all writes for %v: point the application at %s, then stop the nodes\n", h.from, h.length, h.from.c.to)
}

func (h *clusterHandover) keep(ctx context.Context) error {
	if err := h.pause.Keep(ctx, h.length); err != nil {
		return err
	}
	nodes, err := h.from.all.statistics(ctx)
	for _, node := range nodes {
		h.before[node.process] = node.calls
	}
	return cmp.Or(err, h.from.node().Each(func(name []byte) { h.writes = append(h.writes, string(name)) }, "COMMAND", "LIST", "FILTERBY", "ACLCAT", "write"))
}

// look counts the writes since the cut-over by command.
func (h *clusterHandover) look(ctx context.Context) (late map[string]int64, running int, err error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), blindFor)
	defer cancel()
	nodes, err := h.from.all.statistics(ctx)
	late = map[string]int64{}
	for _, node := range nodes {
		for _, name := range h.writes {
			if n := node.calls[name] - h.before[node.process][name]; n > 0 {
				late[strings.ToUpper(name)] += n
			}
		}
	}
	return late, len(nodes), err
}

func (h *clusterHandover) watch(ctx context.Context) (bool, error) {
	var names []string
	for sighted := time.Now(); ; {
		interrupted := sleep(ctx, 2*statusInterval) != nil
		earlier := names
		names, _, _ = h.from.c.noticed.take()
		late, running, err := h.look(ctx)
		switch {
		case len(late) > 0:
			names = append(names, earlier...)
			_ = poll(ctx, "a notice", func() (bool, error) { // a command is counted before it, and may change nothing
				err := sleep(ctx, retryPause)
				later, _, _ := h.from.c.noticed.take()
				names = append(names, later...)
				return len(names) > 0, err
			})
			return false, h.lateCalls(late, names)
		case err != nil && (interrupted || time.Since(sighted) > blindFor):
			return false, lostSight(err)
		case err != nil:
			continue
		case running == 0, interrupted:
			return running == 0, nil
		}
		sighted = time.Now()
	}
}

func (h *clusterHandover) lateCalls(calls map[string]int64, names []string) error {
	var keys examples
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		keys.add(key{name: name})
	}
	return fmt.Errorf("%s has taken writes after the cut-over, which %s lacks: %s. Keys that have just changed or expired: %s\n"+
		"point all clients at %[2]s, and repeat these writes there", h.from, h.from.c.to, strings.Join(slices.Sorted(maps.Keys(calls)), ", "), cmp.Or(keys.String(), "none"))
}
