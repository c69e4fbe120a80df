package sim

import (
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
)

// Clients of the default mode get strict mode for the keys with a prefix, and only for those.
func TestStrictPrefixes(t *testing.T) {
	runScene(t, func(c *Config) {
		c.Machines, c.Pipeliners, c.Loops, c.Mode, c.Unrecorded, c.StrictPrefixes = 5, 1, 1, op.Sloppy, true, []string{"{j}:"}
	}, func(s *scene) {
		s.awaitSettled()
		order := s.preferenceList("{j}")
		l, node := s.listen(order[0]), s.machines[order[0]].up()
		// The other keys of a transaction that writes a strict one become strict.
		if r := l.do(`eval "redis.call('set', '{j}:undeclared', 1) redis.call('set', '{j}joined', 1)" 1 {j}joined`); r.Type == redcon.Error {
			t.Error(r.String())
		}
		for command, strict := range map[string]uint64{
			"set {j}plain v": 0, "set {j}:set v": 1, "quorum call one one rpush {j}:list a b c": 1, "del {j}gone {j}:other": 0,
			`eval "redis.call('set', '{j}:undeclared', 1)" 1 {j}loose`:                                    1,
			`eval "redis.call('set', KEYS[1], 1) redis.call('set', KEYS[2], 1)" 2 {j}beside {j}:declared`: 2,
		} {
			before := node.Coordination.Metrics.StrictWrites.Load()
			if r := l.do(command); r.Type == redcon.Error || node.Coordination.Metrics.StrictWrites.Load()-before != strict {
				t.Errorf("%s: %q after %d strict writes, want %d", command, r.Raw, node.Coordination.Metrics.StrictWrites.Load()-before, strict)
			}
		}
		s.machines[order[1]].kill()
		s.machines[order[2]].kill()
		s.runFor(3 * time.Second)
		for command, refused := range map[string]bool{
			"set {j}new v": false, "get {j}new": false, "set {j}:new v": true, "get {j}:set": true, "brpop {j}:list 1": true, "mget {j}new {j}:set": true,
			"set {j}plain w": false, "set {j}joined w": true,
		} {
			if r := l.do(command); strings.Contains(string(r.Raw), "-NOQUORUM") != refused {
				t.Errorf("with one replica, %s: %q", command, r.Raw)
			}
		}
	})
}
