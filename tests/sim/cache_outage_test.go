package sim

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/keyspace/evict"
	"kvstore/cluster/op"
	"kvstore/tests/need"
)

var outageSeeds = flag.Uint64("outages", 1, "how many seeds TestCacheOutage runs, from -seed on")

// cacheBytes is the limit of a cacheScene: about 140 pages.
const cacheBytes = 20_000

// cacheScene is a bounded cache with one client, which knows what each key has to hold.
type cacheScene struct {
	*scene
	client *listener
	pages  int
	want   map[string]string // by the command that reads it
}

func runCacheScene(t *testing.T, change func(*Config), act func(*cacheScene)) {
	t.Helper()
	runScene(t, func(c *Config) {
		c.Pipeliners, c.Loops, c.Mode, c.Unrecorded, c.Partitions = 1, 1, op.Sloppy, true, 8
		c.Cache = evict.Limit{Bytes: cacheBytes, Policy: evict.AllKeysLRU}
		change(c)
	}, func(s *scene) {
		s.awaitSettled()
		act(&cacheScene{scene: s, client: s.listen(0), want: map[string]string{}})
	})
}

func (s *cacheScene) must(format string, args ...any) redcon.RESP {
	s.t.Helper()
	command := fmt.Sprintf(format, args...)
	r := s.client.do(command)
	if r.Type == redcon.Error && !s.t.Failed() {
		s.t.Errorf("%.40s: %s", command, r.String())
	}
	return r
}

// nextPage returns the command that stores a new key.
func (s *cacheScene) nextPage() string {
	s.pages++
	return fmt.Sprintf("set page:%d %s ex 100000", s.pages, strings.Repeat("v", 100))
}

// browse stores 20 pages a second.
func (s *cacheScene) browse(seconds int) {
	for i := 0; i < 20*seconds && !s.t.Failed(); i++ {
		s.must("%s", s.nextPage())
		s.runFor(50 * time.Millisecond)
	}
}

// keep writes a key that must stay. before precedes the command.
func (s *cacheScene) keep(before, key, value string) {
	s.must("%s set %s %s", before, key, value)
	s.want["get "+key] = value
}

// checkKeys reads the keys that must stay, and the evicted pages.
func (s *cacheScene) checkKeys(m int, before string) {
	s.t.Helper()
	s.mu.Lock()
	for _, e := range s.evicted {
		if strings.HasPrefix(e.Key, "page:") {
			s.want["get "+e.Key] = ""
		}
	}
	s.mu.Unlock()
	l := s.listen(m)
	for command, want := range s.want {
		l.send(before+" "+command, func(r redcon.RESP) {
			if r.String() != want && !s.t.Failed() {
				s.t.Errorf("%s at n%d: %q, want %q", command, m, brief(r.String()), want)
			}
		})
	}
	s.await(time.Minute, "the reads", func() bool { return len(l.waiting) == 0 })
}

// awaitFilled waits until a machine that has returned is level with the others.
func (s *cacheScene) awaitFilled(m *machine) {
	s.awaitWhole("to be whole again")
	s.runFor(10 * time.Second)
	s.await(time.Minute, "the fill", func() bool { return m.up().Repair.Metrics.Filling.Load() == 0 })
}

// A full cache keeps its keys and its size while a machine is killed, paused or cut off. Afterwards no
// evicted or older value is back, and no other key is lost.
func TestCacheOutage(t *testing.T) {
	need.Release(t)
	for i := range *outageSeeds {
		seed := *fromSeed + i**stride
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 1))
			runCacheScene(t, func(c *Config) {
				c.Seed, c.Machines, c.Cache.Policy = seed, 3+2*int(seed%2), evict.AllKeysLRU+evict.Policy(random.IntN(2))
			}, func(s *cacheScene) { s.outage(s.machines[1+random.IntN(len(s.machines)-1)], seed%3) })
		})
	}
}

func (s *cacheScene) outage(m *machine, fault uint64) {
	keepSome := func(from, to int, value string) {
		for i := from; i < to; i++ {
			if s.keep("quorum strict", fmt.Sprint("lock:", i), value); s.c.Cache.Policy == evict.VolatileLRU {
				s.keep("", fmt.Sprint("user:", i), value)
			}
		}
	}
	keepSome(0, 12, "old")
	s.browse(12)
	before, end := s.must("dbsize").Int(), s.heal
	switch fault {
	case 0:
		m.kill()
		end = m.start
	case 1:
		s.net.Pause(m.index)
		end = func() { s.net.Resume(m.index) }
	default:
		s.split(1<<uint(m.index), time.Hour)
	}
	s.runFor(3 * time.Second)
	keepSome(8, 16, "new")
	for i := range 4 {
		s.must("del lock:%d", i)
		s.want[fmt.Sprint("get lock:", i)] = ""
	}
	for second := 0; second < 35 && !s.t.Failed(); second++ {
		s.browse(1)
		s.checkSize(m, before)
	}
	end()
	s.awaitWhole("to be whole again")
	s.browse(1)
	s.checkKeys(m.index, "")
	s.awaitFilled(m)
	s.checkKeys(m.index, "quorum call all all")
	s.checkSize(nil, before)
}

// checkSize checks the number of keys, and what the machines other than absent hold.
func (s *cacheScene) checkSize(absent *machine, keysBefore int64) {
	if keys := s.must("dbsize").Int(); keys < keysBefore*8/10 {
		s.t.Errorf("after %d pages the cache holds %d keys of %d", s.pages, keys, keysBefore)
	}
	for _, m := range s.machines {
		if m == absent {
			continue
		}
		if held := m.up().Cache.Stats(); held.Bytes+held.Backlog > 2*cacheBytes {
			s.t.Errorf("after %d pages %s holds %+v", s.pages, m.name(), held)
		}
	}
}

// Expired fields go before living keys, also while a machine is dead.
func TestExpiredFieldsEvictNoKey(t *testing.T) {
	need.Long(t)
	for _, mode := range []op.Mode{op.Sloppy, op.Strict} {
		runCacheScene(t, func(c *Config) {
			c.Machines, c.Mode, c.Cache.Strict, c.Cache.Bytes = 3, mode, true, 10*cacheBytes
		}, func(s *cacheScene) {
			store := func(from, to int) {
				for i := from; i < to; i++ {
					s.keep("", fmt.Sprint("user:", i), strings.Repeat("v", 2000))
				}
			}
			store(0, 20)
			s.machines[2].kill()
			for i := range 12 {
				s.runFor(time.Second)
				s.must("hset h%d owner 1", i)
				s.must("hsetex h%d px 200 fields 1 f %s", i, strings.Repeat("v", cacheBytes))
			}
			s.runFor(1300 * time.Millisecond)
			store(20, 76) // a burst, for which only the last fields are in the way
			s.runFor(time.Second)
			s.checkKeys(0, "")
		})
	}
}

// A node above its limit whose disk takes no evictions neither stops the cache, nor empties it.
func TestCacheBesideANodeThatCannotShrink(t *testing.T) {
	need.Long(t)
	runCacheScene(t, func(c *Config) { c.Machines = 3 }, func(s *cacheScene) {
		s.browse(8)
		m, before := s.machines[2], s.must("dbsize").Int()
		m.disk.SetCapacity(m.disk.Used())
		s.client.do(s.nextPage())
		s.runFor(2 * time.Second)
		m.up().Cache.SetLimit(evict.Limit{Bytes: m.up().Cache.Stats().Bytes, Policy: evict.AllKeysLRU})
		s.browse(10)
		if keys := s.must("keys *").Count; int64(keys) < before*8/10 {
			t.Errorf("%d of %d keys are left", keys, before)
		}
	})
}

// A node with a full disk or a cut link stops no write, and the backlog for it stays within the spare room. It would
// take that twice otherwise.
func TestCacheAbandonsAConnectedNode(t *testing.T) {
	need.Release(t)
	for _, trouble := range troubles {
		if trouble.name != "full" && trouble.name != "deaf to one" {
			continue
		}
		for i := range *outageSeeds {
			seed := *fromSeed + i
			t.Run(fmt.Sprint(trouble.name, "/", seed), func(t *testing.T) {
				runCacheScene(t, func(c *Config) {
					c.Seed, c.Machines, c.Earlier, c.Timeout, c.HintBytes = seed, 3, nil, 0, 0
					c.Cache.MinSpare, c.Cache.Strict, c.Mode = 5*cacheBytes, true, []op.Mode{op.Strict, op.Sloppy}[seed%2]
				}, func(s *cacheScene) {
					m, name := s.machines[2], strings.Repeat("k", 500)
					s.client = s.listen(1)
					s.must("set deleted old")
					trouble.begin(s, m)
					s.client.do("set noticed 1")
					s.runFor(2 * noticedWithin)
					s.must("del deleted")
					s.want["get deleted"] = ""
					for i := 0; i < 450 && !t.Failed(); i++ {
						s.must("set %d%s v", i, name)
						s.runFor(200 * time.Millisecond)
						if held := s.machines[1].up().Cache.Stats(); held.Overflows {
							t.Errorf("after %d keys the node holds %+v", i, held)
						}
					}
					s.heal()
					m.disk.SetCapacity(1 << 40)
					s.awaitFilled(m)
					s.checkKeys(m.index, "quorum call all all")
				})
			})
		}
	}
}
