package sim

import (
	"bytes"
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/tests/need"
)

var listenerSeeds = flag.Uint64("listeners", 2, "how many seeds the tests of caches and blocked clients run")

// listener is a client that also takes pushed messages and late replies. Its commands are not part
// of the history, and its machine must keep running.
type listener struct {
	s       *scene
	socket  *socket
	in      []byte // the beginning of a reply
	waiting []func(redcon.RESP)
	pushed  func(redcon.RESP)
	closed  func() // or nil
	isRESP3 bool
}

// toRESP2 rewrites those parts of RESP3 that listeners get.
var toRESP2 = strings.NewReplacer(">2\r\n", "*2\r\n", "_\r\n", "$-1\r\n", "%7\r\n", "*14\r\n")

func (s *scene) listen(m int) *listener {
	l, f := &listener{s: s}, s.machines[m].process.frontend
	f.opened++
	l.socket = f.loops.all[f.opened%len(f.loops.all)].open(f.events, func(b []byte) {
		b = bytes.Clone(b)
		l.later(func() { l.receive(b) })
	}, func() {
		if l.closed != nil {
			l.later(l.closed)
		}
	})
	return l
}

func (l *listener) later(do func()) { l.s.loop.at(l.s.loop.instant(time.Now().Add(clientLatency)), do) }

// send sends a command. then takes its reply, unless it is nil.
func (l *listener) send(command string, then func(redcon.RESP)) {
	l.waiting, l.isRESP3 = append(l.waiting, then), l.isRESP3 || strings.HasPrefix(command, "hello 3")
	l.later(func() { l.socket.receive([]byte(command + "\r\n")) })
}

// do sends a command and returns its reply.
func (l *listener) do(command string) (reply redcon.RESP) {
	l.send(command, func(r redcon.RESP) { reply = r })
	l.s.await(time.Minute, command, func() bool { return len(l.waiting) == 0 })
	return reply
}

func (l *listener) receive(b []byte) {
	if l.isRESP3 {
		b = []byte(toRESP2.Replace(string(b)))
	}
	for l.in = append(l.in, b...); ; {
		n, r := redcon.ReadNextRESP(l.in)
		if n == 0 {
			return
		}
		if l.in = l.in[n:]; strings.HasPrefix(string(r.Raw), "*2\r\n$10\r\ninvalidate") {
			l.pushed(lastOf(r))
			continue
		}
		if strings.HasPrefix(string(r.Raw), "*4\r\n$8\r\npmessage") {
			l.pushed(r)
			continue
		}
		then := l.waiting[0]
		if l.waiting = l.waiting[1:]; then != nil {
			then(r)
		}
	}
}

// lastOf returns the last element of an array.
func lastOf(array redcon.RESP) (last redcon.RESP) {
	array.ForEach(func(r redcon.RESP) bool { last = r; return true })
	return last
}

// listenerScenes runs act on five machines for each seed. Listeners use the first two.
func listenerScenes(t *testing.T, act func(s *scene, random *rand.Rand)) {
	for seed := range *listenerSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			runScene(t, func(c *Config) { c.Seed, c.Machines, c.Pipeliners, c.Loops = seed, 5, 1, 2 }, func(s *scene) {
				s.awaitSettled()
				act(s, rand.New(rand.NewPCG(seed, 1)))
			})
		})
	}
}

// disturb lets a machine without listeners fail in the middle of traffic, and brings it back.
func (s *scene) disturb(random *rand.Rand, traffic func()) {
	m := s.machines[2+random.IntN(3)]
	traffic()
	s.runFor(time.Duration(1000+random.IntN(10_000)) * time.Microsecond)
	end := m.start
	switch random.IntN(4) {
	case 0:
		s.net.Pause(m.index)
		end = func() { s.net.Resume(m.index) }
	case 1:
		s.net.Cut(m.index, random.IntN(2))
		end = func() {}
	default:
		m.kill()
	}
	s.runFor(3 * time.Second)
	end()
	s.awaitWhole("to be whole again")
	traffic()
	s.runFor(3 * time.Second)
}

// TestCachesEndFresh has a client cache keys, and read them again as soon as they are invalidated.
// Whenever the writes have stopped, its cache holds what all replicas together hold.
func TestCachesEndFresh(t *testing.T) {
	need.Long(t)
	listenerScenes(t, func(s *scene, random *rand.Rand) {
		const keys = 12
		reader, writer, cache := s.listen(0), s.listen(1), map[string]string{}
		var fetch func(key string)
		fetch = func(key string) {
			delete(cache, key)
			reader.send("get "+key, func(r redcon.RESP) {
				if r.Type == redcon.Error {
					s.loop.after(100*time.Millisecond, func() { fetch(key) })
				} else {
					cache[key] = r.String()
				}
			})
		}
		reader.pushed = func(invalid redcon.RESP) {
			for i := range keys {
				if key := fmt.Sprint("c", i); invalid.Type != redcon.Array || lastOf(invalid).String() == key {
					fetch(key)
				}
			}
		}
		reader.do("hello 3")
		reader.do("client tracking on")
		reader.pushed(redcon.RESP{})
		writes := []string{"set c%d %d", "incrby c%d %d", "set c%d %d px 200", "quorum call one one set c%d %d", "multi;incr c%d;incr c%d;exec", "del c%d c%d"}
		traffic := func() {
			for range 2 * keys {
				commands := fmt.Sprintf(writes[random.IntN(len(writes))], random.IntN(keys), random.IntN(keys))
				for command := range strings.SplitSeq(commands, ";") {
					writer.send(command, nil)
				}
			}
		}
		for round := range 8 {
			if round%4 == 3 {
				s.disturb(random, traffic)
				s.awaitSettled()
			} else {
				traffic()
			}
			writer.do("ping")
			s.runFor(time.Second)
			for i := range keys {
				key := fmt.Sprint("c", i)
				if got, want := cache[key], writer.do("quorum call all - get "+key).String(); got != want {
					s.t.Errorf("round %d: %s is cached as %q, and is %q", round, key, got, want)
				}
			}
		}
	})
}
