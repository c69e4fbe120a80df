package sim

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
	"kvstore/tests/need"
)

var slotSeeds = flag.Uint64("slots", 2, "how many seeds TestOrderWithinSlots runs, from -seed on")

func asShards(c *Config) { c.Shards, c.StrictOnly, c.Mode, c.Preferred = true, true, op.Strict, nil }

// slotsConfig is orderConfig with the profile redis-cluster.
func slotsConfig(seed uint64) Config {
	r := rand.New(rand.NewPCG(seed, 1))
	c := orderConfigOn(seed, 3+r.IntN(3))
	c.Partitions = 4 << r.IntN(2)
	asShards(&c)
	return c
}

// TestOrderWithinSlots is TestOrder for cluster clients, whose keys have some hash tags. The first seed has kills.
func TestOrderWithinSlots(t *testing.T) {
	need.Long(t)
	need.MoreSeeds(t)
	limitGC(t)
	for i := range *slotSeeds {
		c := slotsConfig(*fromSeed + i**stride)
		c.mayDouble(*doubles)
		t.Run(fmt.Sprint(c.Seed, " ", c.Profile), func(t *testing.T) {
			repeatWith(t, fmt.Sprint("-slots=1 -seed=", c.Seed))
			runOrder(t, c, (*orderRun).draw).report(t)
		})
	}
}

// Without the setting, the neighbours of one slot start as single commands. About every second seed shows that.
func TestOrderWithinSlotsNeedsItsSetting(t *testing.T) {
	need.Long(t)
	limitGC(t)
	for i := range uint64(20) {
		c := slotsConfig(*fromSeed + i)
		c.Ordered = false
		if slices.ContainsFunc(runOrder(t, c, (*orderRun).draw).failures, func(v Violation) bool { return v.Invariant == "order" }) {
			return
		}
	}
	t.Error("single commands have kept the order within their slots")
}

// inShardScene runs a test on three masters, whose partitions have their leaders.
func inShardScene(t *testing.T, act func(s manyKeys)) {
	inSeriesScene(t, func(c *Config) { onMachines(3)(c); asShards(c) }, func(s manyKeys) {
		s.load("set warm%d 1", 100)
		act(s)
	})
}

func TestSlotsOfAPipelineStartTogether(t *testing.T) {
	const script = `"return redis.call('incr', KEYS[1])"`
	inShardScene(t, func(s manyKeys) {
		s.l.do("script load " + script)
		for _, row := range []struct {
			name         string
			commands     []string
			transactions uint64
		}{
			{"single commands", times(12, 0, "incr a# -> 1"), 0},
			{"neighbours of one slot", times(6, 0, "incr b# -> 1", "expire b# 9000 -> 1"), 6},
			{"a slot among others", []string{"set {c}1 x -> OK", "incr d -> 1", "set {c}2 y -> OK", "get e -> nil", "get {c}1 -> x"}, 1},
			{"MULTI", times(4, 0, "multi -> OK", "incr f# -> QUEUED", "exec -> 1"), 4},
			{"scripts", times(6, 0, "eval "+script+" 1 g# -> 1"), 6},
		} {
			before := s.countTransactions()
			s.atMost(row.name, s.expect(row.commands...), 2)
			if got := s.countTransactions() - before; got != row.transactions {
				t.Errorf("%s: %d transactions, want %d", row.name, got, row.transactions)
			}
		}
		// These may use the slots of their neighbours.
		s.expect(slices.Concat(times(6, 0, "incr h# -> 1"), []string{`eval "return redis.call('get', 'h5')" 1 h0 -> 1`})...)
		s.expect(slices.Concat(times(6, 0, "incr i# -> 1"), []string{"mget " + numbered("i%d", 6) + " -> 1 1 1 1 1 1"})...)
	})
}

func TestOnlyShardsDividePipelines(t *testing.T) {
	inShardScene(t, func(s manyKeys) {
		s.machines[0].process.frontend.env.Redirects = false
		if got := s.transactionsOf(1, 8); got != 1 {
			t.Errorf("a pipeline at a node that proxies is %d transactions", got)
		}
	})
}

func TestGivenUpSlotsKeepTheirCommandsTogether(t *testing.T) {
	inShardScene(t, func(s manyKeys) {
		const slots = 6
		for round := range 6 {
			l := s.listen(0)
			l.waiting = make([]func(redcon.RESP), 2*slots)
			commands := slices.Concat(times(slots, round, "incr c<N>:#"), times(slots, round, "expire c<N>:# 9000"))
			l.socket.receive([]byte(strings.Join(commands, "\r\n") + "\r\n"))
			s.runFor(time.Duration(round) * manyKeysRoundTrip / 4)
			l.socket.giveUp(time.Second)
			s.runFor(time.Second)
			if ttls, _ := s.together(times(slots, round, "ttl c<N>:#")...); slices.Contains(ttls, "-1") {
				t.Errorf("round %d: the counters have the TTLs %q", round, ttls)
			}
		}
	})
}
