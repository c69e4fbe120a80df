package command

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"kvstore/cluster/vclock"
	"kvstore/tests/need"
)

// counted has the commands on a string, a field and a score. N is their number.
var counted = []struct{ add, set, remove, get string }{
	{"incrbyfloat k N", "set k N", "del k", "get k"},
	{"hincrbyfloat k f N", "hset k f N", "hdel k f", "hget k f"},
	{"zincrby k N m", "zadd k N m", "del k", "zscore k m"},
}

// With one writer, counters give the digits that storing each result gives.
func TestFractionsKeepTheirDigits(t *testing.T) {
	need.Long(t)
	numbers := strings.Fields("0.1 -0.1 0.2 1 -3 10.50 1000.1 5.0e3 1e-20 0.012345678901234567 1e22 -1e22 1.7e308 -1.7e308 0x1p-2 0 inf")
	for _, kind := range counted {
		r, counting, storing := rand.New(rand.NewPCG(1, 2)), newCentres(t, 1, distantRules), newCentres(t, 1, vclock.Rules{})
		for range 1500 {
			command := []string{kind.add, kind.set, kind.remove}[max(r.IntN(12)-9, 0)]
			for _, command := range []string{strings.ReplaceAll(command, "N", numbers[r.IntN(len(numbers))]), kind.get} {
				if got, want := counting.run(0, command), storing.run(0, command); got != want {
					t.Fatalf("%q, want %q, after %q", got, want, counting.story[max(len(counting.story)-20, 0):])
				}
			}
		}
	}
}

func TestFractionsOfAllSidesCount(t *testing.T) {
	for _, kind := range counted {
		c := newCentres(t, 2, distantRules)
		run := func(side int, command, number string) { c.run(side, strings.ReplaceAll(command, "N", number)) }
		expect := func(want string) {
			t.Helper()
			c.exchange()
			c.expect(kind.get, fmt.Sprintf("$%d %s", len(want), want))
		}
		run(0, kind.add, "0.1")
		run(1, kind.add, "0.2")
		expect("0.3")
		run(0, kind.set, "10.50")
		c.exchange()
		for range 8 {
			run(0, kind.add, "0.25")
			run(1, kind.add, "1")
		}
		run(1, kind.add, "0.125")
		expect("20.625")
		run(0, kind.set, "1.5") // a reset leaves only the increments that it has not seen
		run(1, kind.add, "0.25")
		expect("1.75")
		run(0, kind.remove, "")
		run(1, kind.add, "0.5")
		expect("0.5")
	}
}
