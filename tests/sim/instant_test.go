package sim

import (
	"fmt"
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
			const rounds, ttl = 24, 300 * time.Millisecond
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
