package chaos

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"kvstore/tests/need"
)

// TestChaosGrowing adds, removes and replaces nodes. It kills the source, the target and the
// planner of these changes at every stage.
func TestChaosGrowing(t *testing.T) {
	need.Root(t)
	takes, by, kills, keys := *duration/8, 3, 2, stock
	if takes < bigRound {
		by, kills, keys = 1, 1, stock/10
	}
	tr := newTrial(t, defaultRoles(), takes)
	settings := append(slowTransfers(), dynamo)
	tr.startCluster(3, settings...)
	tr.load(keys)
	g := &growth{world: tr.w, random: tr.random, common: settings, named: 3, counts: map[strike]int{}}
	begun, rounds := time.Now(), 0
	tr.runClients(func() {
		for timeForRound(begun, rounds, takes) {
			err := g.round(by, kills)
			if err == nil && takes >= bigRound {
				err = g.replace()
			}
			if err != nil {
				tr.w.fail(err)
				return
			}
			rounds++
		}
	})
	took := time.Since(begun)
	tr.verify()
	var text []string
	for s, n := range g.counts {
		if n > 0 {
			text = append(text, fmt.Sprintf("%v %d", s, n))
		}
	}
	slices.Sort(text)
	t.Logf("%d rounds in %.0f s: %d nodes came or went one by one, %d were lost and replaced", rounds, took.Seconds(), g.changes, g.lost)
	t.Logf("kill -9 of: %s; and %d after their stage was over", strings.Join(text, ", "), g.late)
	tr.report()
}

// TestChaosProfile injects faults into three nodes with the profile redis, and then grows them to five. Transactions
// go on while the partitions double.
func TestChaosProfile(t *testing.T) {
	need.Root(t)
	takes := *duration / 16
	var settings []string
	if takes >= bigRound {
		settings = slowTransfers()
	}
	tr := newTrial(t, defaultRoles(), takes)
	tr.startCluster(3, settings...)
	tr.load(stock / 10)
	g := &growth{world: tr.w, random: tr.random, common: settings, named: 3, counts: map[strike]int{}}
	tr.runClients(func() {
		if err := g.outgrow(takes); err != nil {
			tr.w.fail(err)
		}
	})
	tr.verify()
	tr.report()
}

// bigRound is the minimum time for a full round, in which three nodes join and leave and one is
// replaced. Such a round takes about a minute.
const bigRound = 20 * time.Second

// stock is the number of keys that exist from the beginning.
const stock = 6000
