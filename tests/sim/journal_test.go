package sim

import (
	"flag"
	"fmt"
	"os"
	"testing"
	"time"

	"kvstore/cluster/owner/term"
	"kvstore/storage/vary"
	"kvstore/tests/need"
)

var (
	bankSeeds   = flag.Int("bank", 1, "how many seeds TestBank runs")
	bankWithout = flag.Int("without", 0, "the number of a term.Rule that the nodes of TestBank and TestBlackout leave out")
)

// TestBank checks that strict transactions are all or nothing under the faults of TestStrict.
func TestBank(t *testing.T) {
	need.MoreSeeds(t)
	limitGC(t)
	p := progress{began: time.Now(), seeds: *bankSeeds}
	var outcomes [3]int
	for seed := *fromSeed; p.done < p.seeds; seed += *stride {
		c := bankConfig(seed)
		c.mayDouble(*doubles)
		c.mayUseRedis(*redis)
		c.Without = term.Rule(*bankWithout)
		ok := t.Run(fmt.Sprint(seed, " ", c.Profile), func(t *testing.T) {
			repeatWith(t, fmt.Sprint("-bank=1 -seed=", seed))
			b := runBank(t, c)
			b.report(t)
			for _, paid := range b.payments {
				outcomes[outcome(b.commands[paid.last])]++
			}
		})
		if line := p.seedDone(seed, ok, time.Now()); line != "" {
			fmt.Fprintln(os.Stderr, line)
		}
	}
	fmt.Fprintf(os.Stderr, "%s; payments: %d acknowledged, %d unknown, %d refused\n", p.end(time.Now()), outcomes[Acknowledged], outcomes[Unknown], outcomes[Refused])
	if p.seeds >= len(strictProfiles()) && 2*outcomes[Acknowledged] < outcomes[Unknown]+outcomes[Refused] {
		t.Error("less than a third of the payments were acknowledged, so the runs prove little")
	}
}

func runBank(t *testing.T, c Config) (b *bank) {
	inBubble(t, c, func(_ *testing.T, c Config) {
		b = newBank(c)
		b.run()
	})
	return b
}

// A group probes the keys of transactions that it then puts back. In this seed one of them is in a partition without
// a step. If the run did not list that partition, its entry there would stay for ever, which an invariant detects.
func TestRunListsThePartitionsThatItHasProbed(t *testing.T) {
	need.Long(t)
	const seed = 12
	vary.Set(seed)
	defer vary.Set(0)
	c := bankConfig(seed)
	c.mayDouble(false)
	c.mayUseRedis(true)
	var b *bank
	inBubble(t, c, func(_ *testing.T, c Config) {
		b = newBank(c)
		b.run()
	})
	b.report(t)
}
