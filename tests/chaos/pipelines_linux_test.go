package chaos

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"kvstore/tests/need"
)

// TestChaosPipelines pipelines commands on few keys through all nodes, which have several event
// loops. Meanwhile nodes join, leave, change their weight, restart, are killed and are paused.
func TestChaosPipelines(t *testing.T) {
	need.Root(t)
	for _, size := range []int{3, 5} {
		t.Run(fmt.Sprintf("%d nodes", size), func(t *testing.T) { usePipelines(t, size, *duration*7/32) })
	}
}

// usePipelines uses a new cluster from the start while its nodes are disturbed.
func usePipelines(t *testing.T, size int, takes time.Duration) {
	tr := newTrial(t, nil, takes)
	settings := []string{dynamo, "server.loops=4", "cluster.partitions=32"} // few partitions move quickly
	tr.startCluster(size, settings...)
	u := &disturbedCluster{growth: &growth{world: tr.w, random: tr.random, common: settings, named: size, counts: map[strike]int{}}, counted: map[string]int{}}
	c := newPipelineClients(u, tr.seed, strings.Split(*clients, ","))

	aloneFor := takes / 5
	if len(c.owners) == 0 && !slices.ContainsFunc(c.arenas, func(a *arena) bool { return !a.alone }) {
		aloneFor = takes
	}
	ctx, stop := context.WithCancel(t.Context())
	ended := c.start(ctx, false)
	if err := u.disturb(takes-aloneFor, strings.Split(*disturb, ",")); err != nil {
		u.fail(err)
	}
	stop()
	ended()
	heal, cancel := eventContext()
	defer cancel()
	if err := u.heal(heal); err != nil {
		u.fail(err)
	}
	time.Sleep(settling)
	ctx, stop = context.WithTimeout(t.Context(), aloneFor)
	defer stop()
	c.start(ctx, true)()

	c.report(t)
	t.Logf("disturbances: %v; replies checked, and keys of contests: %v", u.counted, c.checked())
}

// detailed is the number of kinds of violations that are reported with a history, and listed the
// number that are reported at all.
const (
	detailed = 12
	listed   = 40
)

// report reports the violations, except for those that are acceptable while a node is down.
func (c *pipelineClients) report(t *testing.T) {
	t.Helper()
	u, ended := c.unrest, time.Since(c.unrest.start)
	if err := c.checkCounted(); err != nil {
		u.fail(err)
	}
	away, err := u.absences()
	if err != nil {
		u.fail(err)
	}
	excused, count := 0, map[string]int{}
	for _, v := range c.found {
		if v.excusedByAbsence && !noneAbsent(away, v.from, v.to) {
			excused++
			continue
		}
		if count[v.what]++; count[v.what] == 1 && len(count) <= detailed {
			t.Errorf("VIOLATION: %s, between %.3f and %.3f s: %s", v.what, v.from.Seconds(), v.to.Seconds(), strings.TrimSpace(v.why))
		}
	}
	kinds := slices.SortedFunc(maps.Keys(count), func(a, b string) int { return cmp.Or(count[b]-count[a], strings.Compare(a, b)) })
	for i, what := range kinds {
		if i == listed {
			t.Errorf("and %d more kinds", len(kinds)-i)
			break
		}
		t.Errorf("%d violations: %s", count[what], what)
	}
	t.Logf("no node was down for %.0f%% of the time; %d violations at other times are acceptable", 100*shareWithoutAbsence(away, ended), excused)
	for _, err := range u.failures {
		t.Error(err)
	}
}
