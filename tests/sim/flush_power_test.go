package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"kvstore/storage"
)

// An object leaves its leader before the flush there, so one follower may be alone with it on its disk. The other two
// machines return first after a power failure, go on without the object, and then meet that follower again. No client
// may have heard of the object, and a transaction must return whole or not at all.
func TestOneFlushedCopyDecidesNothing(t *testing.T) {
	limitGC(t)
	for client := range 3 {
		for _, isLeaderQuick := range []bool{false, true} {
			t.Run(fmt.Sprint("client at replica ", client, ", quick leader ", isLeaderQuick), func(t *testing.T) {
				c := journalSceneConfig(*fromSeed)
				c.Storage, c.Earlier = storage.Options{Fsync: storage.SyncAlways}, nil
				playJournalSceneOf(t, c, func(s *journalScene) {
					quick := s.c
					if isLeaderQuick {
						quick = s.a
					}
					s.loseAllButOneCopy([]int{s.a, s.b, s.c}[client], s.machines[quick])
				}).report(t)
			})
		}
	}
}

func (s *journalScene) loseAllButOneCopy(client int, quick *machine) {
	const key = "{x}plain"
	s.finish(s.command(client, "set", key, "old"))
	s.runFor(time.Second)
	slow := slices.DeleteFunc(slices.Clone(s.machines), func(m *machine) bool { return m == quick })
	slowLogs(time.Second, slow...)
	told := []*Command{s.add(client, s.x, s.x2), s.command(client, "set", key, "new")}
	s.runFor(20 * time.Millisecond)
	for _, m := range s.machines {
		told = append(told, s.command(m.index, "get", key), s.command(m.index, "mget", key, "{x}absent"))
	}
	s.runFor(400 * time.Millisecond)
	for _, c := range told {
		if c.Reply != "" {
			s.fail("durable", "with one flushed copy, a client gets %v", c)
		}
	}
	for _, m := range s.machines {
		m.disk.LoseUnsynced()
		m.cutPower()
	}
	slowLogs(0, slow...)
	s.runFor(2 * time.Second)
	for _, m := range slow {
		m.start()
	}
	s.runFor(8 * time.Second)
	next := s.add(slow[0].index, s.x) // its term replaces whatever the quick machine has of that key
	if s.finish(next); next.Outcome != Acknowledged {
		s.fail("available", "with two machines: %v", next)
	}
}
