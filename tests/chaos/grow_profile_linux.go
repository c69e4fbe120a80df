package chaos

import (
	"fmt"
	"slices"
	"time"

	"kvstore/server/admin"
)

// outgrow kills one of three nodes after the other for a time, first the primary, and then adds two nodes.
func (g *growth) outgrow(takes time.Duration) error {
	for begun, kills := time.Now(), 0; kills == 0 || time.Since(begun) < takes; kills++ {
		r, err := ask(g.currentNodes(), (*admin.Client).Ring)
		if err != nil {
			return err
		}
		if len(r.Partitions) != 1 {
			return fmt.Errorf("three nodes have %d partitions", len(r.Partitions))
		}
		victim := slices.IndexFunc(r.Members, func(m admin.Node) bool { return m.ID == r.Partitions[0].Replicas[kills%3] })
		c := change{growth: g, nodes: g.currentNodes()}
		c.planner = findNode(c.nodes, r.Members[victim].Name)
		if err := c.killPart(strike{planned, planner}, true); err != nil {
			return err
		}
		if err := c.awaitSettled(); err != nil {
			return err
		}
	}
	for _, stageKills := range [][]strike{nil, {{copying, source}}} {
		if err := g.join(stageKills); err != nil {
			return fmt.Errorf("join: %w", err)
		}
	}
	c, err := ask(g.currentNodes(), (*admin.Client).Cluster)
	if err == nil && c.Partitions != 8 {
		err = fmt.Errorf("five nodes have %d partitions", c.Partitions)
	}
	return err
}
