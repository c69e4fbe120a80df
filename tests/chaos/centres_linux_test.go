package chaos

import (
	"context"
	"testing"
	"time"

	"kvstore/tests/lab"
	"kvstore/tests/need"
)

// centreClients returns the clients of one data centre. They use only its own nodes.
func centreClients(dc string, known func() []endpoint) []role {
	local := []string{"r", "local_quorum", "w", "local_quorum"}
	each := []string{"r", "each_quorum", "w", "each_quorum", "strict"}
	strict := append(local, "strict")
	roles := []role{
		{name: dc + " registers", count: 3, levels: strict, work: useRegisters("register:" + dc)},
		{name: dc + " sets", count: 1, levels: local, work: useSets},
		{name: dc + " owners", count: 1, levels: local, work: func() func(*client) { return useOwned }},
		{name: dc + " counters", count: 1, levels: local, work: func() func(*client) { return useCounters }},
		{name: dc + " local writer", count: 1, levels: strict, work: useWritten("local", dc)},
		{name: dc + " each writer", count: 1, levels: each, work: useWritten("each", dc)},
	}
	for _, of := range []string{"east", "west"} {
		roles = append(roles, role{name: dc + " local reader", count: 1, levels: strict, work: useRead("each", of)},
			role{name: dc + " each reader", count: 1, levels: each, work: useRead("local", of)})
	}
	for i := range roles {
		roles[i].known = known
	}
	return roles
}

// TestChaosCentres interrupts the link between two data centres, and then kills all nodes of one.
func TestChaosCentres(t *testing.T) {
	need.Root(t)
	takes := *duration / 8
	tr := newTrial(t, nil, takes)
	ctx, cancel := context.WithTimeout(t.Context(), lab.Patience)
	defer cancel()
	c, err := foundCentres(ctx, tr.w)
	if err != nil {
		t.Fatal(err)
	}
	tr.roles = append(centreClients("east", func() []endpoint { return endpointsOf(c.east) }), centreClients("west", func() []endpoint { return endpointsOf(c.west) })...)
	const writes, size = 100, 16 << 10
	m, err := c.measure(writes, size)
	if err != nil {
		t.Fatal(err)
	}
	each := func(bytes int64) float64 { return float64(bytes) / float64(m.writes*m.size) }
	t.Logf("%d writes of %d bytes to %d replicas in each data centre sent %.2f times their size over the link, and %.2f times back; %d objects were passed on behind it, %d sent over it besides",
		m.writes, m.size, perCentre, each(m.there), each(m.back), m.passed, m.direct)
	if most := 1.6; m.direct == 0 && (each(m.there) > most || each(m.back) > most) {
		t.Errorf("a value crosses the link more than once")
	}
	away := min(longLoss, max(takes/8, shortFault))
	ways := []func(time.Duration) error{c.cutLink, c.killWest}
	if takes < bigRound {
		i := tr.random.IntN(len(ways))
		ways = ways[i : i+1]
	}
	begun, rounds := time.Now(), 0
	tr.runClients(func() {
		for timeForRound(begun, rounds, takes) {
			for _, lose := range ways {
				time.Sleep(away / 2)
				if err := lose(away); err != nil {
					tr.w.fail(err)
					return
				}
			}
			rounds++
		}
	})
	took := time.Since(begun)
	tr.verify()
	text, err := c.repair()
	if err != nil {
		t.Error(err)
	}
	t.Logf("%d rounds in %.0f s: the link was cut %d times, the west killed whole %d times; kvstore repair: %s", rounds, took.Seconds(), c.cuts, c.losses, text)
	tr.report()
	for _, client := range tr.clients {
		if client.levels[1] == "local_quorum" && centreOf(&client.history[0]) == "e" && client.gap > noGap {
			t.Errorf("a client in the east was not served for %v, at %v", client.gap, client.gapAt)
		}
	}
}

const (
	// longLoss is the maximum time of an outage, after the other data centre has noticed it.
	longLoss = 8 * time.Second
	// noGap is the longest acceptable time without service during an outage of the other data
	// centre, on a very busy machine.
	noGap = 20 * time.Second
)
