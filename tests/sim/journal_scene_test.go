package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvstore/cluster/owner"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
	"kvstore/cluster/rpc/wire"
	"kvstore/tests/need"
)

// journalScene is a fixed schedule of transactions on three machines. Each transaction adds another power of
// ten to its keys by GET and SET, so a digit tells how often it has taken effect on a key.
type journalScene struct {
	strictScene
	a, b, c int    // the list of x
	x, x2   string // have one slot
	y, z    string // b and c are their first replicas, unless there is one partition
	adds    []addition
	holds   func(to int, m *wire.Message) bool // see hold
	sender  ring.NodeID                        // of the message that holds gets
	held    []func()
}

type addition struct {
	*Command
	keys []string
}

const addScript = "for _, k in ipairs(KEYS) do redis.call('set', k, (redis.call('get', k) or 0) + ARGV[1]) end return 1"

// playJournalScene runs a schedule, ends its faults, and checks that each transaction is whole.
func playJournalScene(t *testing.T, seed uint64, without term.Rule, schedule func(*journalScene)) *journalScene {
	c := journalSceneConfig(seed)
	c.Without = without
	return playJournalSceneOf(t, c, schedule)
}

func journalSceneConfig(seed uint64) Config {
	c := sceneConfig(seed)
	c.Machines, c.Partitions, c.Timeout, c.Unrecorded = 3, 8, 2*time.Second, true
	return c
}

func playJournalSceneOf(t *testing.T, c Config, schedule func(*journalScene)) *journalScene {
	s := new(journalScene)
	inBubble(t, c, func(_ *testing.T, c Config) {
		s.strictRun = &strictRun{World: newWorld(c)}
		defer s.close()
		if s.form() {
			s.prepare()
			schedule(s)
			s.verify()
		}
	})
	return s
}

// prepare chooses the keys, and creates their journals.
func (s *journalScene) prepare() {
	s.runFor(time.Second)
	listOf := func(key string) []int {
		return s.replicas(s.machines[0].up().Ring().PartitionOf(ring.TokenOf(0, []byte(key))))
	}
	keyAt := func(m int) (key string) {
		if s.newest.Q == 1 {
			return fmt.Sprint("k", m)
		}
		for i := 0; key == "" || listOf(key)[0] != m; i++ {
			key = fmt.Sprint("k", i)
		}
		return key
	}
	s.x, s.x2 = "x", "{x}2"
	list := listOf(s.x)
	s.a, s.b, s.c = list[0], list[1], list[2]
	s.y, s.z = keyAt(s.b), keyAt(s.c)
	s.finish(s.add(s.a, s.x, s.x2, s.y, s.z))
	s.runFor(time.Second)
	s.tapAll()
}

// tapAll lets hold see the messages of the present processes.
func (s *journalScene) tapAll() {
	for _, m := range s.machines {
		o := &m.process.rpc.o
		o.Handler = &sceneTap{o.Handler, s, m.index}
	}
}

// command sends a command on a new connection.
func (s *journalScene) command(m int, words ...string) *Command { return s.pipelineAt(m, words) }

// pipelineAt sends commands on a new connection, and returns the last.
func (s *journalScene) pipelineAt(m int, commands ...[]string) *Command {
	c := &pipeliner{w: s.World, id: 1, rand: rand.New(rand.NewPCG(0, 0)), home: s.machines[m]}
	if !s.await(time.Minute, "a machine to serve", c.home.serves) || !c.connect() {
		return new(Command)
	}
	c.send(commands)
	return s.commands[len(s.commands)-1]
}

// add sends the next transaction to a machine, which passes it to the soft primary of the first key.
func (s *journalScene) add(m int, keys ...string) *Command {
	amount := "1" + strings.Repeat("0", len(s.adds))
	c := s.command(m, slices.Concat([]string{"eval", addScript, strconv.Itoa(len(keys))}, keys, []string{amount})...)
	s.adds = append(s.adds, addition{c, keys})
	return c
}

// hold keeps the messages that match from their machines, until deliver.
func (s *journalScene) hold(matches func(to int, m *wire.Message) bool) { s.holds = matches }

func (s *journalScene) deliver() {
	held := s.held
	s.holds, s.held = nil, nil
	for _, receive := range held {
		receive()
	}
	s.runFor(noticed)
}

type sceneTap struct {
	rpc.Handler
	s       *journalScene
	machine int
}

func (t *sceneTap) Receive(from ring.NodeID, m *wire.Message) {
	if t.s.sender = from; t.s.holds == nil || !t.s.holds(t.machine, m) {
		t.Handler.Receive(from, m)
		return
	}
	kept := new(wire.Message)
	if _, err := kept.Decode(wire.Append(nil, m)); err != nil {
		panic(err) // this program encoded it
	}
	t.s.held = append(t.s.held, func() {
		t.Handler.Receive(from, kept)
		t.EndBatch()
	})
}

// heal loses the messages that are held, ends all faults, and waits until the replicas are compared.
func (s *journalScene) heal() {
	s.holds, s.held = nil, nil
	s.net.EndFaults(len(s.machines))
	for _, m := range s.machines {
		m.start()
		s.reconnect(m.index, (m.index+1)%3)
	}
	s.runFor(s.World.c.Period + 2*time.Second)
}

func (s *journalScene) verify() {
	s.heal()
	digits := make(map[string]string)
	for _, key := range []string{s.x, s.x2, s.y, s.z} {
		read := s.command(s.c, "get", key)
		s.finish(read)
		_, value := resultOf(read)
		digits[key] = strings.Repeat("0", len(s.adds)) + value
	}
	for i, add := range s.adds {
		var times []string
		for _, key := range add.keys {
			times = append(times, digits[key][len(digits[key])-1-i:][:1])
		}
		right := map[Outcome]string{Acknowledged: "1", Refused: "0", Unknown: "01"}[add.Outcome]
		if !isOneValue(slices.Clone(times)) || !strings.Contains(right, times[0]) {
			s.fail("atomic", "%v has taken effect %v times: %q", add.keys, times, add.Reply)
		}
	}
}

// A node that is killed or stands still at any moment of a commit keeps no key for more than two seconds.
func TestFailedNodeKeepsNoKey(t *testing.T) {
	need.Long(t)
	onLogsAndRegisters(t, failedNodeKeepsNoKey)
}

func failedNodeKeepsNoKey(t *testing.T) {
	limitGC(t)
	for i := range 12 {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			playJournalScene(t, *fromSeed+uint64(i), 0, func(s *journalScene) {
				victim, messages := []int{s.a, s.b, s.c}[i%3], 0
				s.hold(func(_ int, m *wire.Message) bool {
					if m.Kind == wire.ReplicateMany || m.Kind == wire.Log { // three votes and three lists of effects go to two nodes each
						messages++
					}
					return false
				})
				s.add(s.a, s.x, s.y, s.z)
				s.await(time.Second, "the commit", func() bool { return messages > i/3*3 })
				if i%2 == 0 {
					s.machines[victim].kill()
				} else {
					s.net.Pause(victim)
				}
				began := time.Now()
				for acknowledged := false; !acknowledged && !s.failed(); {
					next := s.add((victim+1)%3, s.z, s.y, s.x)
					s.finish(next)
					if acknowledged = next.Outcome == Acknowledged; time.Since(began) > 2*time.Second {
						s.fail("available", "after %v: %v", time.Since(began), next)
					}
				}
			}).report(t)
		})
	}
}

// A second replica takes the lead for a branch, and inherits an entry that holds its key. The first replica could
// finish that entry only with the lead, which the waiting branch keeps.
func TestLeaderFinishesTheEntriesThatItInherits(t *testing.T) {
	playJournalScene(t, *fromSeed, 0, func(s *journalScene) {
		s.cut(s.a, s.c)
		s.runFor(time.Second)
		s.finish(s.add(s.a, s.x, s.x2))
		next := s.add(s.c, s.z, s.x)
		if s.finish(next); next.Outcome != Acknowledged || next.Done-next.At >= owner.Patience/2 {
			s.fail("available", "%v", next)
		}
	}).report(t)
}

// A cut link lets the second replica ask for the lead at any moment of the first one's election. A script that has
// got its grant by then must not keep the lead from both until grants are revoked.
func TestLeadPassesDuringAnElection(t *testing.T) {
	need.Long(t)
	const way = 14 * time.Millisecond // the survey of an election outlasts the shortest lead
	for moment := range 4 {
		playJournalScene(t, *fromSeed, 0, func(s *journalScene) {
			s.net.Steady(way)
			s.cut(s.a, s.c)
			s.runFor(time.Second)
			s.finish(s.add(s.c, s.z, s.x))
			s.runFor(200 * time.Millisecond)
			sent := []*Command{s.command(s.a, "incr", "{x}plain")}
			var rival *Command
			for i := range 4 {
				if i == moment {
					rival = s.add(s.c, s.z, s.x)
				}
				if i == 3 { // a has the lead, and no term
					sent = append(sent, s.add(s.a, s.x2))
				}
				s.runFor(10 * time.Millisecond)
			}
			for _, c := range sent {
				if s.finish(c); c.Outcome != Acknowledged || c.Done-c.At >= owner.Patience {
					s.fail("available", "%v", c)
				}
			}
			if s.finish(rival); rival.Outcome != Acknowledged { // it may wait for a recovery across the cut
				s.fail("available", "%v", rival)
			}
		}).report(t)
	}
}
