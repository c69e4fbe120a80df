package sim

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/tests/need"
)

const addToCart = `eval "if redis.call('pttl', KEYS[1]) == -2 then return 0 end return redis.call('rpush', KEYS[2], 'item')" 2 `

// A session and its cart end in the same millisecond, and a script adds to the cart only if the session exists. The keys
// have different primaries in most rounds. A reader may meet the expired cart before the step of the script does.
func TestTransactionHasOneTime(t *testing.T) {
	need.Long(t)
	for _, hasReader := range []bool{false, true} {
		inSeriesScene(t, onMachines(5), func(s manyKeys) {
			const rounds, ttl = 24, 600 * time.Millisecond
			for i := range rounds {
				session, cart := fmt.Sprint("session", i), fmt.Sprint("cart", i)
				s.together("multi", fmt.Sprint("set ", session, " 1 px ", ttl.Milliseconds()), "rpush "+cart+" item", fmt.Sprint("pexpire ", cart, " ", ttl.Milliseconds()), "exec")
				ends, _ := s.together("pexpiretime "+session, "pexpiretime "+cart)
				if ends[0] != ends[1] {
					s.t.Errorf("one transaction has set the deadlines %v", ends)
				}
				end := time.UnixMilli(s.l.do("pexpiretime " + session).Int())
				if hasReader {
					s.readAtAll(end.Add(time.Millisecond), "llen "+cart)
				}
				s.runFor(time.Until(end) - time.Duration(i)*manyKeysRoundTrip/8)
				s.l.do(addToCart + session + " " + cart)
				s.runFor(ttl)
				s.expect("exists " + cart + " -> 0")
			}
		})
	}
}

// readAtAll sends a command to each machine at a time.
func (s manyKeys) readAtAll(at time.Time, command string) {
	for m := range s.machines {
		l := s.listen(m)
		s.loop.at(at, func() { l.send(command, func(redcon.RESP) {}) })
	}
}

var instantSeeds = flag.Uint64("instants", 2, "how many seeds TestTransactionSeesAnExpiryWhole runs, from -seed on")

// Eight keys of a session end in one millisecond, while one machine after another stalls. Transactions count them until
// they are gone. Some seeds have plain readers too, which store the expiries.
//
// A real process reads its two clocks one after the other, so each tenure begins with a small error. The simulator has
// no such error. In its place the clocks are a little wrong until all partitions have their leaders.
func TestTransactionSeesAnExpiryWhole(t *testing.T) {
	need.Long(t)
	limitGC(t)
	for i := range *instantSeeds {
		seed := *fromSeed + i**stride
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			repeatWith(t, fmt.Sprint("-instants=1 -seed=", seed))
			inSeriesScene(t, func(c *Config) {
				onMachines(5)(c)
				c.Seed, c.Redis, c.StrictOnly, c.Skew = seed, true, true, 900*time.Microsecond
			}, func(s manyKeys) {
				s.net.Steady(0)
				s.load("set warm%d 1", 100)
				for _, m := range s.machines {
					m.offset.Store(0)
				}
				random := rand.New(rand.NewPCG(seed, 4))
				for session := range 40 {
					s.watchExpiry(times(8, session, "session:<N>:#"), seed%2 == 0, random)
				}
			})
		})
	}
}

func (s manyKeys) watchExpiry(keys []string, hasReaders bool, random *rand.Rand) {
	end := time.Now().Add(time.Duration(5+random.IntN(20)) * time.Millisecond).Truncate(time.Millisecond)
	stall := Strike{Fault: Pause, Machine: random.IntN(len(s.machines)), Length: time.Duration(5+random.IntN(60)) * time.Millisecond}
	s.loop.at(end.Add(-time.Duration(random.IntN(4000))*time.Microsecond), func() { s.strike(stall) })
	commands := []string{"multi"}
	for _, key := range keys {
		commands = append(commands, fmt.Sprint("set ", key, " 1 pxat ", end.UnixMilli()))
	}
	if hasReaders {
		s.readAtAll(end.Add(time.Millisecond), "get "+keys[random.IntN(len(keys))])
	}
	s.together(append(commands, "exec")...)
	for count := "8"; count == "8"; {
		replies, _ := s.together("multi", "exists "+strings.Join(keys, " "), "incr visits", "exec")
		if count, _, _ = strings.Cut(replies[3], " "); count != "8" && count != "0" {
			s.t.Errorf("%v after the deadline of %s, a transaction has the reply %q", time.Since(end), keys[0], replies[3])
		}
	}
	s.runFor(stall.Length)
}
