package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
	"kvstore/server/command"
	"kvstore/tests/need"
)

// inEachSetup runs a test with one leader, and in both modes on five machines.
func inEachSetup(t *testing.T, act func(s manyKeys)) {
	t.Run("one leader", func(t *testing.T) { inSeriesScene(t, func(*Config) {}, act) })
	t.Run("batches", func(t *testing.T) { inSeriesScene(t, func(c *Config) { c.GatherFor = 10 * time.Millisecond }, act) })
	t.Run("strict", func(t *testing.T) { inSeriesScene(t, onMachines(5), act) })
	t.Run("sloppy", func(t *testing.T) { inSeriesScene(t, func(c *Config) { onMachines(5)(c); c.Mode = op.Sloppy }, act) })
}

// subscribe returns the numbers that a client of a machine gets on the channel news.
func (s manyKeys) subscribe(m int) *[]int64 {
	numbers, l := new([]int64), s.listen(m)
	l.pushed = func(r redcon.RESP) { *numbers = append(*numbers, lastOf(r).Int()) }
	l.do("psubscribe news")
	return numbers
}

func (s manyKeys) expectCount(numbers []int64, n int) {
	s.t.Helper()
	if len(numbers) != n || !slices.IsSorted(numbers) {
		s.t.Errorf("want the numbers up to %d in their order: %v", n, numbers)
	}
}

// unevenLinks lets a message through a third machine overtake a direct one.
func (s manyKeys) unevenLinks() {
	s.net.Steady(time.Millisecond)
	for from := range s.machines {
		s.net.SlowLink(from, (from+1)%len(s.machines), 15*time.Millisecond)
	}
}

// Each script runs at the soft primary of its own key, so only the counter orders them.
func TestMessagesKeepTheOrderOfCommits(t *testing.T) {
	need.Long(t)
	inEachSetup(t, func(s manyKeys) {
		const each = 12
		subscribers, random := []*[]int64{s.subscribe(0), s.subscribe(1), s.subscribe(2)}, rand.New(rand.NewPCG(*fromSeed, 0))
		s.unevenLinks()
		for m := range s.machines {
			l := s.listen(m)
			for i := range each {
				keys := []string{"1 n", "0", fmt.Sprintf("2 own%d n", m)}[i%3]
				s.loop.after(time.Duration(random.IntN(300))*time.Millisecond, func() {
					l.send(`eval "redis.call('publish', 'news', redis.call('incr', 'n'))" `+keys, nil)
				})
			}
		}
		s.runFor(20 * time.Second)
		for _, numbers := range subscribers {
			s.expectCount(*numbers, each*len(s.machines))
		}
	})
}

func TestMessagesOfAClientKeepTheirOrderOnAllWays(t *testing.T) {
	need.Long(t)
	inEachSetup(t, func(s manyKeys) {
		subscribers, n := []*[]int64{s.subscribe(0), s.subscribe(1), s.subscribe(2)}, 0
		s.unevenLinks()
		for m := range s.machines {
			s.l = s.listen(m)
			for i := range 24 {
				commands := []string{"publish news <N>", `eval "redis.call('publish', 'news', <N>)" 1 k<N>`, "set k 1;publish news <N>", "multi;incr k<N>;publish news <N>;exec"}[i%4]
				n++
				s.together(times(1, n, strings.Split(commands, ";")...)...)
			}
			s.runFor(time.Second)
		}
		for _, numbers := range subscribers {
			s.expectCount(*numbers, n)
		}
	})
}

// The script only reads its first key, so the retry has to find it by the marker.
func TestTransactionPublishesOnceThroughAFailover(t *testing.T) {
	for halves := range time.Duration(6) {
		inSeriesScene(t, func(*Config) {}, func(s manyKeys) {
			list := s.preferenceList("page")
			s.l = s.listen(list[1])
			s.expect("setrange page 100000 x -> 100001", "set n 0 -> OK")
			near, far := s.subscribe(list[1]), s.subscribe(list[2])
			s.loop.after(halves*manyKeysRoundTrip/2+manyKeysRoundTrip/4, s.machines[list[0]].kill)
			s.expect(`eval "redis.call('get', KEYS[1]) redis.call('publish', 'news', redis.call('incr', 'n')) return 7" 1 page -> 7`)
			s.runFor(time.Second)
			s.expect("get n -> 1")
			s.expectCount(*near, 1)
			s.expectCount(*far, 1)
		})
	}
}

func TestTransactionWithoutAWritePublishesOnceThroughAFailover(t *testing.T) {
	for _, keys := range []string{"1 n", "2 n m"} {
		inSeriesScene(t, func(*Config) {}, func(s manyKeys) {
			list := s.preferenceList("n")
			s.l = s.listen(list[1])
			s.expect("mset m 0 n 1 -> OK")
			subscriber, messages := s.listen(list[2]), 0
			subscriber.pushed = func(redcon.RESP) {
				if messages++; messages == 1 {
					s.machines[list[0]].kill()
				}
			}
			subscriber.do("psubscribe news")
			s.expect(`eval "return redis.call('publish', 'news', redis.call('exists', unpack(KEYS)))" ` + keys + " -> 1")
			if s.runFor(time.Second); messages != 1 {
				t.Errorf("with the keys %s, %d messages", keys, messages)
			}
		})
	}
}

// heldPrograms lets the programs with the word "held" take a second.
type heldPrograms struct{ op.Programs }

func (p heldPrograms) Run(tx op.Tx, levels op.Levels, args [][]byte, out []byte) []byte {
	if strings.Contains(fmt.Sprintf("%s", args), "held") && tx.Detach() == nil {
		time.Sleep(time.Second)
	}
	return p.Programs.Run(tx, levels, args, out)
}

func TestWriteThatItsClientGaveUpUndoesNothing(t *testing.T) {
	need.Long(t)
	inEachSetup(t, func(s manyKeys) {
		for _, m := range s.machines {
			m.up().Requests.SetPrograms(heldPrograms{&command.Programs{Env: m.process.frontend.env}})
		}
		for m := range s.machines {
			first := s.listen(m)
			first.send(`eval "redis.call('set', KEYS[1], 'held')" 1 k`, nil)
			s.runFor(500 * time.Millisecond)
			first.socket.hungUp.Store(true)
			first.socket.loop.post(func() { first.socket.session.Ended() })
			s.l = s.listen(m)
			s.expect("set k new -> OK")
			s.runFor(5 * time.Second)
			s.expect("get k -> new")
		}
	})
}

// logged returns the bytes that some commands add to the logs of all machines.
func (s manyKeys) logged(rows ...string) (bytes int64) {
	s.t.Helper()
	add := func(sign int64) {
		s.runFor(5 * manyKeysRoundTrip)
		for _, m := range s.machines {
			if m.up() != nil {
				bytes += sign * int64(m.up().Storage.Metrics().LogBytes)
			}
		}
	}
	add(-1)
	s.expect(rows...)
	add(1)
	return bytes
}

func TestValuesAreNotStoredToBeReadOrDeleted(t *testing.T) {
	const size = 20_000
	cases := [][]string{
		{"strlen a<N> -> 20001", "incr n -> "},
		{"multi -> OK", "get a<N> -> QUEUED", "incr n -> QUEUED", "exec -> \x00"},
		{"set a<N> x nx -> nil", "incr n -> "},
		{`eval "redis.call('set', 'n', redis.call('strlen', KEYS[1]))" 1 a<N> -> nil`},
		{`eval "redis.call('set', 'n', redis.call('strlen', 'a<N>'))" 0 -> nil`},
		{"get a<N> -> \x00", "get b<N> -> \x00", "get a<N> -> \x00"},
		{"mget a<N> b<N> -> \x00"},
		{"del a<N> b<N> -> 2"},
	}
	for _, failover := range []bool{false, true} {
		inSeriesScene(t, func(*Config) {}, func(s manyKeys) {
			list := s.preferenceList("n")
			s.l = s.listen(list[2])
			s.expect(times(len(cases), size, "setrange a# <N> x -> 20001", "setrange b# <N> x -> 20001")...)
			s.expect("mset m 0 n 0 -> OK")
			if s.runFor(time.Second); failover {
				s.machines[list[0]].kill()
				s.runFor(5 * time.Second)
				s.expect("mset m 0 n 0 -> OK")
			}
			for i, rows := range cases {
				if bytes := s.logged(times(1, i, rows...)...); bytes > size/4 {
					t.Errorf("with failover %v, %q has logged %d bytes", failover, rows, bytes)
				}
			}
		})
	}
}

// The former leader holds writes that no majority has got, and comes back with them.
func TestLateWritesYieldToThoseOfANewLeader(t *testing.T) {
	inSeriesScene(t, func(*Config) {}, func(s manyKeys) {
		list := s.preferenceList("n")
		s.l = s.listen(list[0])
		s.expect("mset kept old gone old -> OK", "del gone -> 1", "rpush list"+strings.Repeat(" element", 500)+" -> 500")
		s.expect("sadd one x -> 1", "sadd two x -> 1")
		s.runFor(time.Second)
		s.net.Block(list[0], list[1])
		s.net.Block(list[0], list[2])
		for _, late := range []string{"set kept late", "set gone late", "lpop list", "sadd one late", "sadd two late"} {
			s.listen(list[0]).send(late, nil)
		}
		s.runFor(manyKeysRoundTrip)
		s.machines[list[0]].kill()
		s.runFor(5 * time.Second)
		s.l = s.listen(list[1])
		s.expect(`eval "redis.call('mget', 'kept', 'gone', 'list') redis.call('getex', 'kept') redis.call('del', 'gone') ` +
			`return redis.call('rpush', 'list', 'x')" 0 -> 501`)
		s.expect("srem one late -> 0")
		s.expect(`eval "redis.call('scard', 'two') return redis.call('srem', 'two', 'late')" 0 -> 0`)
		s.net.Unblock(list[0], list[1])
		s.net.Unblock(list[0], list[2])
		s.machines[list[0]].start()
		s.awaitWhole("with the former leader")
		s.awaitSettled()
		s.expect("mget kept gone -> old nil", "llen list -> 501", "scard one -> 1", "scard two -> 1")
	})
}
