package sim

import (
	"fmt"
	"testing"
	"time"

	"kvstore/cluster/op"
	"kvstore/tests/linear"
)

// logSeeds is how many seeds each checker runs on the replicated log.
const logSeeds = 3

// onLog turns a configuration into one for three machines with the replicated log, and without faults.
func onLog(c Config) Config {
	c.StrictOnly, c.Mode = true, op.Strict
	c.Machines, c.Members, c.N, c.Partitions, c.Centres, c.PerCentre, c.Preferred = 3, 0, 3, 1, 0, 0, nil
	c.Faults, c.Once, c.MessageFaults, c.ClockSteps, c.Joins = nil, nil, MessageFaults{}, nil, nil
	c.Plan, c.Timeout, c.FlushTime = Plan{Length: 500 * time.Millisecond}, time.Second, time.Duration(c.Seed%2)*2*time.Millisecond
	return c
}

// eachLogSeed runs a checker on the replicated log.
func eachLogSeed(t *testing.T, config func(seed uint64) Config, run func(*testing.T, Config) *strictRun) {
	for i := range uint64(logSeeds) {
		c := onLog(config(*fromSeed + i))
		t.Run(fmt.Sprint(c.Seed), func(t *testing.T) {
			s := run(t, c)
			s.report(t)
			if len(s.commands) == 0 {
				t.Error("no command has run")
			}
			for _, sent := range s.commands {
				if sent.Outcome != Acknowledged {
					t.Fatalf("a command has failed without a fault: %+v", sent)
				}
			}
		})
	}
}

func TestLogIsLinearizable(t *testing.T) {
	eachLogSeed(t, strictConfig, func(t *testing.T, c Config) *strictRun {
		const formedAfter = 300 * time.Millisecond
		c.Longest = 4
		return simulateStrict(t, c, func(s *strictRun) []*linear.Op {
			for at := time.Duration(0); at < c.Plan.Length; at += 25 * time.Millisecond {
				s.allow(formedAfter+at, 20)
			}
			return s.run()
		})
	})
}

func TestLogKeepsTheOrderOfPipelines(t *testing.T) {
	eachLogSeed(t, orderConfig, func(t *testing.T, c Config) *strictRun { return runOrder(t, c, (*orderRun).draw).strictRun })
}

func TestLogKeepsTransactionsWhole(t *testing.T) {
	eachLogSeed(t, bankConfig, func(t *testing.T, c Config) *strictRun { return runBank(t, c).strictRun })
}
