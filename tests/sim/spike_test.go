package sim

import (
	"bytes"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
	"kvstore/server/command"
	"kvstore/tests/need"
)

var allSpikes = flag.Bool("spikes", false, "TestSpikeLowersNoCapacity runs each kind of request in each arrangement")

// spikeRequests are the kinds of requests. # stands for one of many users.
var spikeRequests = []struct {
	name     string
	commands []string
}{
	{"pipeline", []string{"get session:#", "incr rate:#", "hget user:# seen", "hset user:# seen 1", "get cart:#", "set session:# s ex 600"}},
	{"single", []string{"incr rate:#"}},
	{"multi", []string{"multi", "incr rate:#", "hset user:# seen 1", "set session:# s ex 600", "exec"}},
	{"script", []string{`eval "redis.call('incr', KEYS[1]) return redis.call('hset', KEYS[2], 'seen', 1)" 2 rate:# user:#`}},
	{"sorted set", []string{"zincrby board 1 player:#", "zrevrange board 0 9"}},
}

// starvedShare is the part of a processor that each node gets. It keeps the number of requests small.
const starvedShare = 0.1

// inStarvedScene runs a scene on machines that are short of processor time. isRedis chooses the profile.
func inStarvedScene(t *testing.T, isRedis bool, machines int, act func(s *scene)) {
	limitGC(t)
	c := sceneConfig(*fromSeed)
	c.Machines, c.Members, c.Timeout, c.HintBytes, c.Unrecorded, c.Period = machines, machines, 0, 0, true, time.Hour
	c.Storage.MemtableSize = 16 << 20
	if c.Redis, c.StrictOnly = isRedis, isRedis; !isRedis {
		c.Mode, c.Partitions = op.Sloppy, 16
	}
	inBubble(t, c, func(t *testing.T, c Config) {
		s := &scene{newWorld(c), t}
		defer s.close()
		if !s.awaitFormed() {
			t.Fatal("no cluster has formed")
		}
		s.awaitSettled()
		for i, m := range s.machines {
			s.listen(i).do("mset a 1 b 1 c 1 d 1 e 1 f 1 g 1 h 1")
			m.up().Requests.SetPrograms(pricedPrograms{&command.Programs{Env: m.process.frontend.env}, &m.cpu})
		}
		s.runFor(2 * time.Second)
		s.limitProcessors(starvedShare)
		defer s.limitProcessors(0)
		act(s)
	})
}

func (s *scene) limitProcessors(share float64) {
	for _, m := range s.machines {
		m.cpu.limit(share)
	}
	s.runFor(time.Second)
}

func fillIn(commands []string, number int) (filled []string) {
	for _, c := range commands {
		filled = append(filled, strings.ReplaceAll(c, "#", fmt.Sprint(number)))
	}
	return filled
}

// capacity returns how many requests a second are served to clients that wait for their replies.
func (s *scene) capacity(request func(int) []string) float64 {
	u := s.newUsers(request, 48, time.Minute, 1)
	return u.saturate(2 * time.Second)
}

// Users who give up and retry offer twice and five times the capacity. Most of it is still served, without an error,
// and all requests five seconds after the spike.
func TestSpikeLowersNoCapacity(t *testing.T) {
	need.Long(t)
	for i, kind := range spikeRequests {
		for j, on := range []struct {
			isRedis  bool
			machines int
		}{{true, 3}, {true, 5}, {false, 3}, {false, 5}} {
			if !*allSpikes && (i > 0 || j > 0) {
				continue
			}
			t.Run(fmt.Sprintf("%s, redis %v, %d nodes", kind.name, on.isRedis, on.machines), func(t *testing.T) {
				inStarvedScene(t, on.isRedis, on.machines, func(s *scene) {
					s.passSpike(func(n int) []string { return fillIn(kind.commands, n*7919%5000) })
				})
			})
		}
	}
}

func (s *scene) passSpike(request func(int) []string) {
	most := s.capacity(request)
	u := s.newUsers(request, 2000, time.Second, 3)
	expect := func(offered float64, length time.Duration, least float64) {
		served := u.offer(offered*most, length) / most
		s.t.Logf("of a capacity of %.0f a second, %.1f is offered and %.2f is served", most, offered, served)
		if served < least {
			s.t.Errorf("want %.2f or more", least)
		}
	}
	expect(2, 4*time.Second, 0.6)
	expect(5, 4*time.Second, 0.6)
	expect(0.5, 5*time.Second, 0.47)
	u.timeouts = 0
	if expect(0.5, 2*time.Second, 0.47); u.timeouts > 0 {
		s.t.Errorf("%d requests still time out", u.timeouts)
	}
	if len(u.errors) > 0 {
		s.t.Errorf("errors: %v", u.errors)
	}
}

// Impatient users store jobs and queue them. Each job is stored and queued, or neither. A second series would not
// begin without its client; see TestSplitSeriesEndsWithItsClient.
func TestSpikeTearsNoPipeline(t *testing.T) {
	need.Long(t)
	job := "set job:# " + strings.Repeat("j", 500)
	for _, c := range []struct {
		name     string
		isRedis  bool
		commands []string
	}{
		{"one series", true, []string{job, "get job:#", "sadd due #", "set queued:# 1"}},
		{"divided, without order", false, []string{job, "select 0", "set queued:# 1"}},
		{"without order", false, []string{job, "get job:#", "sadd due #", "set queued:# 1"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			inStarvedScene(t, c.isRedis, 3, func(s *scene) {
				request := func(n int) []string { return fillIn(c.commands, n) }
				u := s.newUsers(request, 900, 400*time.Millisecond, 1)
				u.offer(1500, 2*time.Second)
				s.runFor(2 * time.Second)
				s.limitProcessors(0)
				stored, queued := s.suffixes("job:"), s.suffixes("queued:")
				if len(stored) == 0 || len(stored) == u.requests {
					t.Errorf("%d of %d jobs are stored, which proves nothing", len(stored), u.requests)
				}
				if !maps.Equal(stored, queued) {
					t.Errorf("the %d stored jobs are not the %d queued ones", len(stored), len(queued))
				}
			})
		})
	}
}

// suffixes returns the rest of each key that has a prefix.
func (s *scene) suffixes(prefix string) map[string]bool {
	all := make(map[string]bool)
	s.listen(0).do("keys " + prefix + "*").ForEach(func(key redcon.RESP) bool {
		all[strings.TrimPrefix(key.String(), prefix)] = true
		return true
	})
	return all
}

// longScript is too long for a series.
const longScript = `eval "for i = 1, 2000 do redis.call('get', KEYS[1]) end" 1 other`

// A series that has to be split may have stored its first part when its client gives up. The last part must not follow
// what that client writes next.
func TestSplitSeriesEndsWithItsClient(t *testing.T) {
	inSeriesScene(t, func(*Config) {}, func(s manyKeys) {
		for i := range 12 {
			l, commands := s.listen(i%3), fillIn([]string{"set job:# 1", longScript, "set state:# old"}, i)
			l.waiting = make([]func(redcon.RESP), len(commands))
			l.socket.receive([]byte(strings.Join(commands, "\r\n") + "\r\n"))
			s.runFor(time.Duration(i) * manyKeysRoundTrip / 2)
			l.socket.giveUp(time.Second)
			s.runFor(manyKeysRoundTrip / 2)
			s.expect(fmt.Sprintf("set state:%d new -> OK", i))
			s.runFor(time.Second)
		}
		if s.expect(times(12, 0, "get state:# -> new")...); len(s.suffixes("job:")) == 0 {
			s.t.Error("no series had begun")
		}
	})
}

// watchedPrograms calls a function after each part of a shared run.
type watchedPrograms struct {
	op.Programs
	afterShared func(text []byte)
}

func (p watchedPrograms) Run(tx op.Tx, levels op.Levels, args [][]byte, out []byte) []byte {
	out = p.Programs.Run(tx, levels, args, out)
	if _, isShared := tx.(op.Deferrer); isShared {
		p.afterShared(bytes.Join(args, nil))
	}
	return out
}

// A client gives up while its transaction runs in a group. No transaction of that group runs again, and what the client
// writes next stays.
func TestClientThatGivesUpVoidsNoSharedRun(t *testing.T) {
	inSeriesScene(t, withRegisters, func(s manyKeys) {
		s.expect("mset hot 0 own 0 -> OK")
		s.runFor(time.Minute)
		for m := range s.machines {
			impatient, runs := s.listen(m), map[string]int{}
			s.l = s.listen(m)
			for _, at := range s.machines {
				at.up().Requests.SetPrograms(watchedPrograms{&command.Programs{Env: at.process.frontend.env}, func(text []byte) {
					if runs[string(text)]++; bytes.Contains(text, []byte("given-up")) {
						impatient.socket.giveUp(time.Second)
						s.l.socket.receive([]byte("set own new\r\n"))
						time.Sleep(2 * manyKeysRoundTrip)
					}
				}})
			}
			const script = `eval "redis.call('incr', KEYS[1]) return redis.call('set', KEYS[2], ARGV[1])" 2 hot own `
			for i := range 12 {
				s.listen(m).send(fmt.Sprint(script, i), nil)
			}
			s.l.waiting = append(s.l.waiting, nil)
			impatient.send(script+"given-up", nil)
			s.runFor(time.Second)
			if counts := slices.Collect(maps.Values(runs)); len(counts) < 2 || slices.Max(counts) > 1 {
				s.t.Errorf("the transactions of clients at %s have had %v runs in groups", s.machines[m].name(), counts)
			}
			s.expect("get own -> new")
		}
	})
}
