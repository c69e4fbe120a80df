//go:build invariants

package sim

import (
	"fmt"
	"testing"
	"time"

	"kvstore/cluster/rpc/wire"
	"kvstore/tests/need"
)

// doubleNow requests a doubling at a machine, and returns its outcome.
func (s *journalScene) doubleNow(m int) (err error) {
	done := false
	s.doubleAt(s.machines[m], func(outcome error) { done, err = true, outcome })
	s.await(time.Minute, "the doubling", func() bool { return done })
	return err
}

func (s *journalScene) mustDouble(m int) {
	if err := s.doubleNow(m); err != nil {
		s.fail("available", "%v", err)
	}
}

func (s *journalScene) mustAdd(m int) {
	add := s.add(m, s.x, s.x2, s.y, s.z)
	if s.finish(add); add.Outcome != Acknowledged {
		s.fail("available", "%v", add)
	}
}

func (s *journalScene) expectPartitions(m, q int) {
	if r := s.machines[m].up().Ring(); r.Q != q || r.Preparing {
		s.fail("ring", "%s has %d partitions, want %d; preparing: %v", s.machines[m].name(), r.Q, q, r.Preparing)
	}
}

func TestDoubling(t *testing.T) {
	need.Long(t)
	for name, scene := range map[string]func(*journalScene){
		"a node misses two doublings, and is needed afterwards": func(s *journalScene) {
			s.kill(s.c)
			for range 2 {
				s.mustDouble(s.a)
				s.mustAdd(s.b)
			}
			s.start(s.c, s.a)
			s.expectPartitions(s.c, 32)
			s.kill(s.a)
			s.mustAdd(s.c)
		},
		"a run whose node dies between its effects is finished first": func(s *journalScene) {
			s.mustDouble(s.a)
			s.mustAdd(s.a)
			for range 4 { // the keys come to lie in lower and in upper halves
				s.hold(func(_ int, m *wire.Message) bool { return isMethod(m, methodCommit) })
				s.add(s.a, s.x, s.y, s.z)
				s.runFor(noticed)
				s.kill(s.a)
				s.holds, s.held = nil, nil
				s.mustDouble(s.b)
				s.start(s.a, s.b)
				s.tapAll()
			}
		},
		"a transaction waits for the second ring": func(s *journalScene) {
			s.doubleAt(s.machines[s.a], func(error) {})
			s.await(time.Second, "the first ring", func() bool { return s.machines[s.a].up().Ring().Preparing })
			s.mustAdd(s.a)
			s.expectPartitions(s.a, 16)
		},
		"the others end the preparation of a dead node": func(s *journalScene) {
			s.doubleAt(s.machines[s.a], func(error) {})
			s.await(time.Second, "the first ring", func() bool { return s.machines[s.b].up().Ring().Preparing })
			s.kill(s.a)
			s.runFor(5 * time.Second)
			s.expectPartitions(s.b, 8)
			s.mustAdd(s.b)
		},
		"writes without effect are confirmed across a doubling": func(s *journalScene) {
			first := len(s.commands)
			for range 5 {
				done := false
				s.doubleAt(s.machines[s.a], func(error) { done = true })
				for i := 0; !done && !s.failed(); i++ {
					key := fmt.Sprint("w", i%4)
					idle := []string{"setnx", key, "1"}
					s.pipelineAt(i%3, idle, idle, idle, []string{"set", key, "2"})
					s.runFor(200 * time.Microsecond)
				}
				s.runFor(time.Second)
			}
			for _, c := range s.commands[first:] {
				if c.Outcome != Acknowledged {
					s.fail("available", "%v", c)
				}
			}
		},
		"a minority is refused": func(s *journalScene) {
			s.cut(s.a, s.b, s.c)
			if s.doubleNow(s.a) == nil {
				s.fail("ring", "one of three nodes has doubled the partitions")
			}
			s.expectPartitions(s.a, 8)
		},
	} {
		t.Run(name, func(t *testing.T) { playJournalScene(t, *fromSeed, 0, scene).report(t) })
	}
}
