package sim

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
	"kvstore/tests/need"
)

var followerSeeds = flag.Uint64("followers", 1, "how many seeds TestFollowers runs")

// follower checks what other data centres see of one client of the first. The client counts up in a string, a large
// hash and a stream, and publishes each number.
//
//   - message: a subscriber that gets a message or an event reads what was written before it
//   - entries: a reader of the stream gets every entry, in order
type follower struct {
	*scene
	random  *rand.Rand
	writer  *listener
	written int
	heard   []int // by data centre: the last message
	read    []int // by data centre: the last entry
	ends    bool
}

// padding makes collections large.
var padding = strings.Repeat("x", 200)

func (f *follower) write() {
	n, began := f.written+1, time.Now()
	commands := []string{
		fmt.Sprint("set s", n%7, " ", n), fmt.Sprint("hset h ", n, " ", padding), fmt.Sprint("xadd x * n ", n, " p ", padding),
		fmt.Sprint("publish news ", n),
	}
	switch f.random.IntN(4) {
	case 0:
		commands = append(append([]string{"multi"}, commands...), "exec")
	case 1:
		commands[3] = fmt.Sprint("lpush news", n, " x") // its event is the message
	}
	f.sendInTurn(commands, func() {
		if took := time.Since(began); took >= f.c.Distance/2 && f.struck[Restart] == 0 {
			f.fail("nearby", "the writes of number %d have taken %v", n, took)
		}
		if f.written = n; !f.ends {
			f.loop.after(time.Duration(20+f.random.IntN(60))*time.Millisecond, f.write)
		}
	})
}

func (f *follower) sendInTurn(commands []string, then func()) {
	if len(commands) == 0 {
		then()
		return
	}
	f.writer.send(commands[0], func(r redcon.RESP) {
		if r.Type == redcon.Error {
			f.fail("nearby", "%.30s: %s", commands[0], r.Raw)
		}
		f.sendInTurn(commands[1:], then)
	})
}

// subscribe lets a client of a data centre read the keys of each message. It comes back if it is closed.
func (f *follower) subscribe(dc int) {
	subscriber, reader := f.listenIn(dc), f.listenIn(dc)
	subscriber.pushed = func(r redcon.RESP) {
		n, _ := strconv.Atoi(strings.TrimPrefix(lastOf(r).String(), "news"))
		f.heard[dc] = max(f.heard[dc], n)
		reader.send(fmt.Sprint("get s", n%7), func(r redcon.RESP) {
			if r.Int() < int64(n) {
				f.fail("message", "%s reads %q after message %d", centre(dc), r.Raw, n)
			}
		})
		reader.send(fmt.Sprint("hexists h ", n), func(r redcon.RESP) {
			if r.Int() != 1 {
				f.fail("message", "%s misses the field of message %d: %q", centre(dc), n, r.Raw)
			}
		})
	}
	subscriber.closed = func() {
		if !f.ends {
			f.subscribe(dc)
		}
	}
	subscriber.send("psubscribe news", nil)
	subscriber.send("psubscribe __keyevent@0__:lpush", nil)
}

// follow reads the stream after an ID, again and again.
func (f *follower) follow(dc int, l *listener, after string) {
	l.send("xread block 500 streams x "+after, func(r redcon.RESP) {
		const wordsOfEntry = 5
		for words := flat(r); len(words) > wordsOfEntry; words = words[wordsOfEntry:] {
			if f.read[dc]++; words[3] != strconv.Itoa(f.read[dc]) {
				f.fail("entries", "%s reads entry %s in place of %d", centre(dc), words[3], f.read[dc])
				return
			}
			after = words[1]
		}
		if !f.failed() && !f.ending {
			f.follow(dc, l, after)
		}
	})
}

// listenIn connects to a machine of a data centre. One machine of each stays without clients.
func (f *follower) listenIn(dc int) *listener {
	return f.listen(f.machineIn(dc, 1+f.random.IntN(f.c.PerCentre-1)))
}

// machineIn returns a machine of a data centre by its place after the first replica of the stream there.
func (f *follower) machineIn(dc, place int) int {
	list := slices.DeleteFunc(f.preferenceList("x"), func(m int) bool { return m%f.c.Centres != dc })
	return list[place]
}

// cut separates the writer's data centre for a while.
func (f *follower) cut(length time.Duration) {
	f.strikeCentre(Strike{Fault: IsolateCentre, Length: length})
}

// restart stops the stream's primary of a data centre in order, and starts it again.
func (f *follower) restart(dc int, after time.Duration) {
	m := f.machines[f.machineIn(dc, 0)]
	f.struck[Restart]++
	m.stop(func() { f.loop.after(after, m.start) })
}

// followerFaults return when their fault is over.
var followerFaults = []struct {
	name   string
	strike func(f *follower)
}{
	{"a cut", func(f *follower) {
		length := time.Duration(2500+f.random.IntN(3000)) * time.Millisecond
		f.cut(length)
		f.runFor(length)
	}},
	{"slow ways", func(f *follower) {
		for range 6 {
			from, to := f.machineIn(0, f.random.IntN(3)), f.machineIn(1+f.random.IntN(f.c.Centres-1), f.random.IntN(3))
			f.net.SlowLink(from, to, time.Duration(f.random.IntN(400))*time.Millisecond)
			f.runFor(time.Second / 2)
			f.net.SlowLink(from, to, 0)
		}
	}},
	{"lost connections", func(f *follower) {
		for range 4 {
			f.net.Cut(f.machineIn(0, f.random.IntN(3)), f.machineIn(1+f.random.IntN(f.c.Centres-1), f.random.IntN(3)))
			f.runFor(time.Duration(f.random.IntN(1500)) * time.Millisecond)
		}
	}},
	{"another primary in a cut", func(f *follower) {
		f.cut(14 * time.Second)
		f.runFor(5 * time.Second)
		f.restart(0, time.Second)
		f.runFor(9 * time.Second)
	}},
	{"another relay", func(f *follower) {
		f.restart(1, time.Second)
		f.runFor(6 * time.Second)
	}},
}

// TestFollowers runs seeds of a follower in two or three data centres.
func TestFollowers(t *testing.T) {
	need.Long(t)
	limitGC(t)
	for i := range *followerSeeds {
		seed, kinds := *fromSeed+i**stride, uint64(len(followerFaults))
		fault, centres := followerFaults[(seed+kinds-1)%kinds], cmp.Or(*centreCount, 3-int(seed%2))
		t.Run(fmt.Sprintf("%d %s", seed, fault.name), func(t *testing.T) {
			repeatWith(t, fmt.Sprintf("-seed=%d", seed))
			runFollower(t, seed, centres, fault.strike)
		})
	}
}

// runFollower lets the client write before, during and after a fault.
func runFollower(t *testing.T, seed uint64, centres int, fault func(*follower)) {
	random := rand.New(rand.NewPCG(seed, 13))
	runScene(t, func(c *Config) {
		c.Seed, c.Centres, c.PerCentre, c.Earlier, c.Preferred = seed, centres, 3, nil, nil
		c.Machines, c.N, c.Events = 3*centres, 3*centres, "El"
		c.Mode, c.Pipeliners, c.Loops, c.Unrecorded = op.Sloppy, 1, 2, true
		c.Apart = Apart{LocalPrimaries: true, LocalDefaults: true, Distance: time.Duration(100+random.IntN(200)) * time.Millisecond}
	}, func(s *scene) {
		f := &follower{scene: s, random: random, heard: make([]int, centres), read: make([]int, centres)}
		s.runFor(time.Second)
		for dc := 1; dc < centres; dc++ {
			f.subscribe(dc)
			f.follow(dc, f.listenIn(dc), "0")
		}
		s.runFor(time.Second)
		f.writer = f.listenIn(0)
		f.write()
		s.runFor(time.Second)
		fault(f)
		s.runFor(6 * time.Second)
		f.ends = true
		s.runFor(4 * time.Second)
		for dc := 1; dc < centres; dc++ {
			if f.heard[dc] != f.written || f.read[dc] != f.written {
				s.fail("available", "%s has message %d and entry %d of %d", centre(dc), f.heard[dc], f.read[dc], f.written)
			}
		}
	})
}

// One machine of the writer's data centre, the primary of its stream, reaches no other one. Its writes take a detour.
func TestFollowerBesideAMachineWithoutARoute(t *testing.T) {
	need.Long(t)
	runFollower(t, *fromSeed, 2, func(f *follower) {
		for place := range 3 {
			f.separate(f.machineIn(0, 0), f.machineIn(1, place))
		}
	})
}
