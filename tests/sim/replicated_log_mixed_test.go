package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/replog"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/tests/need"
)

// These scenes have logs beside sloppy keys, as the profile dynamo does. mixedKey is sloppy at first, and has the replicas of x.
const mixedKey = "{x}k"

// playMixed plays a scene on machines that are all replicas.
func playMixed(t *testing.T, machines int, schedule func(mixedScene)) {
	c := journalSceneConfig(*fromSeed)
	c.Machines, c.Members, c.N, c.Period = machines, machines, machines, time.Minute
	playJournalSceneOf(t, c, func(s *journalScene) { schedule(mixedScene{s, t}) }).report(t)
}

type mixedScene struct {
	*journalScene
	t *testing.T
}

// run returns the outcome of a command in a mode.
func (s mixedScene) run(m int, mode op.Mode, command string) *Command {
	sent := s.pipelineAt(m, []string{"quorum", "set", mode.String()}, strings.Fields(command))
	s.await(time.Minute, command, func() bool { return sent.Done != 0 })
	return sent
}

// expect runs a command. It is followed by an arrow and a part of its reply.
func (s mixedScene) expect(m int, mode op.Mode, row string) {
	s.t.Helper()
	command, want, _ := strings.Cut(row, " -> ")
	if reply := s.run(m, mode, command).Reply; !strings.Contains(reply, want) {
		s.t.Errorf("%.60s at machine %d: %.80q, want %q", command, m, reply, want)
	}
}

func (s mixedScene) holdEntriesOf(machines ...int) {
	s.hold(func(to int, m *wire.Message) bool { return m.Kind == wire.Log && slices.Contains(machines, to) })
}

// A replica that lacks the first entry of a key has a record that looks as good as before.
func TestSloppyReadsSeeTheFirstStrictWrite(t *testing.T) {
	for _, read := range []string{"get " + mixedKey, "mget " + mixedKey + " {x}other", "eval return(redis.call('get',KEYS[1])) 1 " + mixedKey} {
		playMixed(t, 3, func(s mixedScene) {
			s.expect(s.a, op.Sloppy, "set "+mixedKey+" old -> OK")
			s.runFor(time.Second)
			s.holdEntriesOf(s.c)
			s.expect(s.a, op.Strict, "set "+mixedKey+" new -> OK")
			for _, m := range []int{s.c, s.b, s.a, s.c} {
				s.expect(m, op.Sloppy, read+" -> new")
			}
		})
	}
}

// The followers of five replicas have an acknowledged entry, and have not heard that it is committed. Then its leader dies.
func TestUnappliedEntryMakesItsKeyStrict(t *testing.T) {
	need.Long(t)
	scenes := map[string]func(s mixedScene){
		"read":  func(s mixedScene) { s.expect(s.b, op.Sloppy, "get "+mixedKey+" -> strict") },
		"count": func(s mixedScene) { s.expect(s.b, op.Sloppy, "keys {x}[kn]* -> {x}new") },
		"write": func(s mixedScene) {
			write := s.run(s.b, op.Sloppy, "set "+mixedKey+" last")
			if s.heal(); write.Outcome == Acknowledged {
				s.expect(s.b, op.Strict, "get "+mixedKey+" -> last")
			}
		},
		"append": func(s mixedScene) {
			s.expect(s.b, op.Sloppy, "append "+mixedKey+" ! -> 7")
			s.expect(s.c, op.Sloppy, "get "+mixedKey+" -> strict!")
		},
	}
	for name, scene := range scenes {
		t.Run(name, func(t *testing.T) {
			playMixed(t, 5, func(s mixedScene) {
				s.expect(s.a, op.Sloppy, "set "+mixedKey+" old -> OK")
				s.runFor(time.Second)
				isAcknowledged := false
				s.hold(func(to int, m *wire.Message) bool {
					if m.Kind != wire.Log || s.sender != s.machines[s.a].nodeID {
						isAcknowledged = isAcknowledged || m.Kind == wire.Log
						return false
					}
					return to == s.b || isAcknowledged
				})
				s.expect(s.a, op.Strict, "mset "+mixedKey+" strict {x}new 1 -> OK")
				s.kill(s.a)
				s.hold(nil)
				scene(s)
			})
		})
	}
}

// A replica has missed a sloppy write. It needs no base for the first entry, because the only one could die with the leader.
func TestLargeCollectionBecomesStrictWhole(t *testing.T) {
	var members []string
	for i := range 2000 {
		members = append(members, fmt.Sprint("member", i))
	}
	for _, write := range []string{"sadd " + mixedKey + " last -> 1", "eval redis.call('set',KEYS[2],1)return(redis.call('sadd',KEYS[1],'last')) 2 " + mixedKey + " k0 -> 1"} {
		playMixed(t, 3, func(s mixedScene) {
			s.expect(s.a, op.Sloppy, "sadd "+mixedKey+" "+strings.Join(members, " ")+" -> 2000")
			s.runFor(time.Second)
			s.hold(func(to int, m *wire.Message) bool { return to == s.c && m.Kind.Replicates() })
			s.expect(s.a, op.Sloppy, "sadd "+mixedKey+" late -> 1")
			s.expect(s.a, op.Strict, write)
			s.runFor(noticed)
			s.kill(s.a)
			s.expect(s.c, op.Strict, "scard "+mixedKey+" -> 2002")
			if s.runFor(noticed); s.hasOpenedHole(s.c) {
				t.Errorf("%.40s: a replica has lacked the base of the entry", write)
			}
		})
	}
}

// hasOpenedHole reports whether a replica has had to fetch a key for its log.
func (s mixedScene) hasOpenedHole(m int) bool {
	return slices.ContainsFunc(s.machines[m].up().Logs.All(), func(l *replog.Log) bool { return l.Progress().Losses > 0 })
}

// A strict transaction reads sloppy keys, of which its leader has missed the latest write.
func TestStrictScriptReadsSloppyKeys(t *testing.T) {
	playMixed(t, 3, func(s mixedScene) {
		s.expect(s.a, op.Sloppy, "set "+mixedKey+" old -> OK")
		s.cut(s.a, s.b, s.c)
		s.runFor(noticed)
		s.expect(s.b, op.Sloppy, "set "+mixedKey+" new -> OK")
		s.join(s.a, s.b, s.c)
		s.expect(s.a, op.Strict, "eval redis.call('set',KEYS[2],1)return(redis.call('get',KEYS[1])) 2 "+mixedKey+" {x}other -> new")
	})
}

func TestSloppyScriptThatReadsAStrictKeyLeavesOthersSloppy(t *testing.T) {
	playMixed(t, 3, func(s mixedScene) {
		const copies = "eval redis.call('set',KEYS[2],redis.call('get',KEYS[1]))return(1) 2 " + mixedKey
		for i, to := range []string{"{x}copy", "{" + s.y + "}copy"} {
			s.expect(s.a, op.Strict, fmt.Sprint("set ", mixedKey, " value", i, " -> OK"))
			s.expect(s.c, op.Sloppy, copies+" "+to+" -> 1")
			s.expect(s.c, op.Sloppy, fmt.Sprint("get ", to, " -> value", i))
		}
		s.runFor(noticed)
		s.kill(s.a)
		s.kill(s.b)
		s.runFor(time.Second)
		s.expect(s.c, op.Sloppy, "quorum call one one set {x}copy alone -> OK")
		s.expect(s.c, op.Sloppy, "quorum call one one set {"+s.y+"}copy alone -> OK")
		s.expect(s.c, op.Sloppy, "quorum call one one set "+mixedKey+" alone -> NOQUORUM")
	})
}

func TestHugeCollectionBecomesStrictByItsEdits(t *testing.T) {
	playMixed(t, 3, func(s mixedScene) {
		for i := range 40 {
			s.expect(s.a, op.Sloppy, fmt.Sprint("hset ", mixedKey, " field", i, " ", strings.Repeat("v", 50_000), " -> 1"))
		}
		sent := 0
		s.hold(func(_ int, m *wire.Message) bool {
			sent += len(wire.Append(nil, m))
			return false
		})
		if s.expect(s.a, op.Strict, "hset "+mixedKey+" last 1 -> 1"); sent > 100_000 {
			t.Errorf("one field has cost %d bytes", sent)
		}
		s.kill(s.a)
		s.expect(s.c, op.Strict, "hlen "+mixedKey+" -> 41")
	})
}

func TestSloppyWriteOfAStrictKeyKeepsItsLevel(t *testing.T) {
	for _, write := range []string{"set " + mixedKey + " second", "mset " + mixedKey + " second {x}other 1"} {
		playMixed(t, 3, func(s mixedScene) {
			s.expect(s.a, op.Strict, "set "+mixedKey+" first -> OK")
			s.holdEntriesOf(s.c)
			s.loop.after(300*time.Millisecond, func() { s.hold(nil) })
			s.expect(s.b, op.Sloppy, "quorum call one all "+write+" -> OK")
			s.cut(s.c, s.a, s.b)
			s.expect(s.c, op.Sloppy, "quorum call one one get "+mixedKey+" -> second")
		})
	}
}

// The node of the client does not know that the key is strict, and its leader dies with the reply.
func TestLostSloppyWriteIsFoundInTheLog(t *testing.T) {
	playMixed(t, 5, func(s mixedScene) {
		s.expect(s.a, op.Strict, "set "+mixedKey+" first -> OK")
		s.hold(func(_ int, m *wire.Message) bool { return m.Kind == wire.WriteReply })
		write := s.pipelineAt(s.c, []string{"quorum", "set", "sloppy"}, []string{"set", mixedKey, "second"})
		s.runFor(50 * time.Millisecond)
		s.hold(nil)
		s.kill(s.a)
		s.finish(write)
		if found := s.machines[s.c].up().Coordination.Metrics.RetriesFound.Load(); write.Outcome != Acknowledged || found != 1 {
			t.Errorf("%v, and %d retries have found their writes", write, found)
		}
	})
}

// Sloppy keys need no leader, not even for their tombstones.
func TestSloppyKeysBeginNoLog(t *testing.T) {
	runScene(t, nil, func(s *scene) {
		s.set(0, sloppily, Acknowledged)
		s.del(1, sloppily)
		s.awaitCollection("k")
		for _, m := range s.machines {
			node := m.up()
			if node != nil && (node.Ring().Agreement != ring.ByMixedLogs || slices.ContainsFunc(node.Logs.All(), (*replog.Log).HasBegun)) {
				t.Errorf("%s goes by %v, or has begun a log", m.name(), node.Ring().Agreement)
			}
		}
	})
}
