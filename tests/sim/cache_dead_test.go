package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"kvstore/cluster/keyspace/evict"
	"kvstore/cluster/op"
	"kvstore/tests/need"
)

// deadKinds are commands that leave a tenth of cacheBytes as dead data. @ is a new name, and * a long text.
var deadKinds = []struct {
	name     string
	commands []string
}{
	{"expired values", []string{"set @ * px 100"}},
	{"expired counters", []string{"incr @*", "pexpire @* 100"}},
	{"expired lists", []string{"rpush @ *", "pexpire @ 100"}},
	{"deleted keys", []string{"set @* v", "del @*"}},
	{"deleted lists", []string{"rpush @ *", "del @"}},
	{"flushed keys", []string{"select 2", "set @ *", "flushdb", "select 0"}},
}

// The circumstances of a deadCase. In the last two, tombstones have to stay.
const allAreUp, oneIsDown, clocksWereAhead = "all are up", "one is down", "clocks were ahead"

// deadCase is a bounded store that gets several times its limit of dead data.
type deadCase struct {
	machines    int
	mode        op.Mode
	policy      evict.Policy
	isProtected bool
	when        string
}

func (d deadCase) String() string {
	policy := []string{"noeviction", "allkeys-lru", "volatile-lru"}[d.policy]
	return fmt.Sprintf("%d %v %s protected %v %s", d.machines, d.mode, policy, d.isProtected, d.when)
}

// Dead data neither refuses a write nor evicts a key, and goes if it can. Living data still meets the limit.
func TestDeadDataTakesNoRoom(t *testing.T) {
	need.Long(t)
	for _, c := range []deadCase{
		{1, op.Strict, evict.NoEviction, false, allAreUp},
		{3, op.Sloppy, evict.NoEviction, false, oneIsDown},
		{3, op.Strict, evict.AllKeysLRU, false, clocksWereAhead},
	} {
		t.Run(c.String(), c.run)
	}
}

func TestDeadDataTakesNoRoomInAnyStore(t *testing.T) {
	need.Release(t)
	for _, machines := range []int{1, 3, 5} {
		for _, when := range []string{allAreUp, oneIsDown, clocksWereAhead} {
			for _, mode := range []op.Mode{op.Sloppy, op.Strict} {
				for i, policy := range []evict.Policy{evict.NoEviction, evict.AllKeysLRU, evict.VolatileLRU, evict.AllKeysLRU} {
					if c := (deadCase{machines, mode, policy, i == 3, when}); machines > 1 || when != oneIsDown {
						t.Run(c.String(), c.run)
					}
				}
			}
		}
	}
}

func (d deadCase) play(t *testing.T, act func(*cacheScene)) {
	inSeriesScene(t, func(c *Config) {
		c.Machines, c.Members, c.N, c.Partitions, c.Delay, c.HintBytes = d.machines, d.machines, min(d.machines, 3), 8, time.Hour, 0
		c.Mode, c.Redis, c.StrictOnly = d.mode, d.mode == op.Strict, d.mode == op.Strict
		c.Cache = evict.Limit{Bytes: cacheBytes, Policy: d.policy, Strict: true, MinSpare: 1}
		if d.isProtected {
			c.Cache.Protected = evict.AllBut(cachedDatabase)
		}
	}, func(m manyKeys) {
		s := &cacheScene{scene: m.scene, client: m.l, want: map[string]string{}}
		switch d.when {
		case oneIsDown:
			s.machines[d.machines-1].kill()
		case clocksWereAhead:
			s.stepClocks(ClockStep{By: time.Hour, Length: 3 * time.Second})
		}
		s.runFor(6 * time.Second)
		act(s)
	})
}

func (d deadCase) run(t *testing.T) {
	d.play(t, func(s *cacheScene) {
		for i := range 20 {
			s.must("set kept:%d %s ex 100000", i, strings.Repeat("v", cacheBytes/80))
		}
		s.leaveDeadData()
		if kept := s.must("keys kept:*").Count; kept != 20 {
			t.Errorf("%d of 20 living keys are left", kept)
		}
		s.runFor(5 * time.Second)
		held := s.machines[0].up().Cache.Stats()
		if d.when == allAreUp && held.Bytes+held.Backlog > cacheBytes*5/4 {
			t.Errorf("the dead data stays: %+v", held)
		}
		if d.when == clocksWereAhead && !held.Overflows {
			t.Errorf("nothing tells of the dead data that stays: %+v", held)
		}
		if d.policy == evict.NoEviction {
			s.expectOOM()
			if d.when == oneIsDown && s.wasAbandoned(d.machines-1) {
				t.Error("a store without evictions has abandoned a node")
			}
		}
	})
}

// leaveDeadData leaves twice the limit of each kind. No write waits for long.
func (s *cacheScene) leaveDeadData() {
	for _, kind := range deadKinds {
		for range 20 {
			s.pages++
			words := strings.NewReplacer("@", fmt.Sprint("dead:", s.pages), "*", strings.Repeat("x", cacheBytes/10))
			for _, command := range kind.commands {
				began := time.Now()
				reply := s.client.do(words.Replace(command)).String()
				if took := time.Since(began); strings.HasPrefix(reply, "OOM") || took > 3*time.Second {
					s.t.Errorf("%s: %q after %v", kind.name, reply, took)
					return
				}
			}
			s.runFor(100 * time.Millisecond)
		}
	}
}

// Expired fields count until a pass has removed them, so writes wait for that. It needs all replicas unless all
// writes are strict.
func TestExpiredFieldsRefuseNoWrite(t *testing.T) {
	for _, d := range []deadCase{{3, op.Sloppy, evict.NoEviction, false, allAreUp}, {3, op.Strict, evict.NoEviction, false, oneIsDown}} {
		d.play(t, func(s *cacheScene) {
			for i := range 8 {
				s.must("hset h%d owner 1", i)
				s.must("hsetex h%d px 50 fields 1 f %s", i, strings.Repeat("v", cacheBytes/3))
				s.runFor(100 * time.Millisecond)
			}
		})
	}
}

// expectOOM adds living keys until the store refuses one. That happens at its limit.
func (s *cacheScene) expectOOM() {
	for i := range 30 {
		reply := s.client.do(fmt.Sprintf("set {living}%d %s", i, strings.Repeat("v", cacheBytes/20))).String()
		if strings.HasPrefix(reply, "OOM") {
			if i < 10 {
				s.t.Errorf("OOM after %d living keys", i)
			}
			return
		}
		s.runFor(100 * time.Millisecond)
	}
	s.t.Error("living keys pass the limit")
}
