package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/tests/need"
)

// After a step of one clock, the node that is behind refuses the first messages of the others. No client gets ERR for
// that. If the third node is behind, it has run nothing for the others, whose clients therefore get no error at all.
func TestRequestsOutlastAStepOfAClock(t *testing.T) {
	need.Long(t)
	const stepped = 2
	lines := []string{
		"incr {K}n", "set {K}s 1", "get {K}s", "hincrby {K}h f 1", "mget {K}s q OTHER", "mset {K}s 1 {K}t 1 OTHER 1", "del {K}none",
		"multi\nincr {K}n\nincr also:{k}\nexec", "multi\nincr also:{k}\nincr {K}n\nexec", `eval "return redis.call('incr', KEYS[1])" 1 {K}n`,
		"del {K}p\nappend {K}p a\nappend {K}p b\nappend {K}p c\nget {K}p", "scan 0", "dbsize", "randomkey",
	}
	for _, step := range []time.Duration{-2 * time.Second, 2 * time.Second} {
		inCrowdScene(t, fmt.Sprint(step), func(t *testing.T, c *crowd) {
			var sends []func(hasStepped bool)
			tags := 0
			for machine := range c.s.machines {
				for _, line := range lines {
					for primary := range c.s.machines {
						for tags++; c.s.preferenceList(fmt.Sprint(tags))[0] != primary; {
							tags++
						}
						l := c.s.listen(machine)
						own := strings.NewReplacer("{K}", fmt.Sprintf("{%d}", tags), "{k}", fmt.Sprint(tags), "OTHER", fmt.Sprint("other", tags)).Replace(line)
						sends = append(sends, func(hasStepped bool) {
							mayFail := hasStepped && (machine == stepped || step > 0)
							for command := range strings.SplitSeq(own, "\n") {
								l.send(command, func(r redcon.RESP) {
									isCounted := strings.HasPrefix(line, "incr") && r.Type == redcon.Integer
									switch text := r.String(); {
									case r.Type == redcon.Error && (!mayFail || strings.HasPrefix(text, "ERR")),
										strings.HasSuffix(command, "}p") && command[0] == 'g' && !mayFail && text != "abc",
										isCounted && hasStepped && text != "2":
										t.Errorf("at machine %d with the primary %d, %s of %.30q: %s", machine, primary, command, own, text)
									}
								})
							}
						})
					}
				}
			}
			for _, offset := range []time.Duration{0, step} {
				c.s.machines[stepped].offset.Store(int64(offset))
				for _, send := range sends {
					send(offset != 0)
				}
				c.s.runFor(10 * time.Second)
			}
			c.s.machines[stepped].offset.Store(0)
		})
	}
}
