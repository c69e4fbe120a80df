package sim

import (
	"testing"
	"time"

	"kvstore/cluster/op"
)

// Equal replicas store each kind of write on its writer's proof. The nodes check each proof against a lookup.
func TestReplicasTakeProofs(t *testing.T) {
	for _, mode := range []op.Mode{op.Sloppy, op.Strict} {
		wayScene(t, func(c *Config) { c.Mode = mode }, func(s *scene) {
			l := s.listen(0)
			proved := func() (n uint64) {
				s.runFor(time.Second)
				for _, m := range s.machines {
					n += m.up().Replica.Proved()
				}
				return n
			}
			s.runFor(5 * time.Second) // collections from about the start may have pages
			for _, c := range []struct {
				commands, reply string
				keys            uint64
			}{
				{"set {a}s 1", "+OK", 1},
				{"incr {a}s", ":2", 1},
				{"hset {a}h f 1", ":1", 1},
				{"hset {a}h g 2", ":1", 1},
				{"multi;get {a}r;incr {a}s;hdel {a}h f;set {a}t 1;exec", "*4 $-1 :3 :1 +OK", 3},
				{"del {a}h", ":1", 1},
			} {
				before := proved()
				l.expectLast(0, c.commands, c.reply)
				if got := proved() - before; got < 2*c.keys {
					s.t.Errorf("%v: two replicas have taken %d proofs for %q", mode, got, c.commands)
				}
			}
		})
	}
}
