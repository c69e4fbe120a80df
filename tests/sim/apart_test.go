package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
	"kvstore/tests/need"
)

const wanRoundTrip = 200 * time.Millisecond

// inTwoCentres runs a scene on two data centres of three machines with their own primaries. The even machines are in
// the first one.
func inTwoCentres(t *testing.T, act func(s *scene)) {
	t.Helper()
	inTwoCentresWith(t, func(*Config) {}, act)
}

func inTwoCentresWith(t *testing.T, change func(*Config), act func(s *scene)) {
	t.Helper()
	runScene(t, func(c *Config) {
		c.Machines, c.Centres, c.PerCentre, c.N, c.Earlier, c.Preferred = 6, 2, 3, 6, nil, nil
		c.Mode, c.Pipeliners, c.Loops, c.Unrecorded = op.Sloppy, 1, 2, true
		c.Apart = Apart{LocalPrimaries: true, LocalDefaults: true, Distance: wanRoundTrip}
		change(c)
	}, func(s *scene) {
		s.runFor(time.Second)
		act(s)
	})
}

// Clients of both data centres use the same few keys without a pause, while the line works, breaks and returns.
func TestNoLocalRequestWaitsForAnotherCentre(t *testing.T) {
	need.Long(t)
	lines := []string{
		"set s JOB", "get s", "append a x", "set lock JOB nx px 50", "del lock", "incr n", "getset g JOB", "expire s 100",
		"hincrby h f 1", "hset big JOB " + strings.Repeat("x", 100), "hlen big", "hgetall big", "sadd set JOB", "spop set", "zadd z JOB JOB",
		"zpopmin z", "rpush q JOB\nblpop absent q 0.01", "rpush r JOB\nblmove r r2 left right 0.01", "xadd x maxlen 50 * f v", "xlen x",
		"pfadd p JOB", "setbit bits JOB 1", "json.set j $ [JOB]", "mset m1 JOB m2 JOB m3 JOB", "mget m1 m2 m3", "rpush l x\nlmove l l2 left right",
		"multi\nincr t1\nincr t2\nlpush t3 JOB\nexec", "watch w\nmulti\nset w JOB\nincr t1\nexec", "multi\nget t1\nget t2\nexec",
		`eval "redis.call('incr', KEYS[1]) return redis.call('incr', KEYS[2])" 2 t1 t2`, "scan 0", "dbsize", "randomkey", "publish c JOB",
	}
	inTwoCentres(t, func(s *scene) {
		begun, answered, ends := 0, 0, false
		var work func(l *listener)
		work = func(l *listener) {
			line, began := lines[begun%len(lines)], time.Now()
			commands := strings.Split(strings.ReplaceAll(line, "JOB", fmt.Sprint(begun)), "\n")
			for i, command := range commands {
				l.send(command, func(r redcon.RESP) {
					if took := time.Since(began); r.Type == redcon.Error || took >= wanRoundTrip/2 {
						t.Errorf("%.60s: %.60q after %v", command, r.Raw, took)
					}
					if i < len(commands)-1 {
						return
					}
					if answered++; !ends && !t.Failed() {
						s.loop.after(40*time.Millisecond, func() { work(l) })
					}
				})
			}
			begun++
		}
		for i := range 2 * len(s.machines) {
			work(s.listen(i % len(s.machines)))
		}
		s.runFor(2 * time.Second)
		s.strikeCentre(Strike{Fault: IsolateCentre, Length: 3 * time.Second})
		s.runFor(7 * time.Second)
		ends = true
		s.runFor(time.Second)
		if answered != begun || answered < 30*len(lines) {
			t.Errorf("%d of %d are answered", answered, begun)
		}
	})
}

// A client that has waited for long in one data centre does not hold up the item of a client in the other.
func TestBlockedClientsQueueWithinTheirCentre(t *testing.T) {
	inTwoCentres(t, func(s *scene) {
		var took time.Duration
		s.listen(1).send("blpop q 5", nil)
		s.runFor(time.Second)
		pushed := time.Now().Add(time.Second / 2)
		s.listen(0).send("blpop q 5", func(redcon.RESP) { took = time.Since(pushed) })
		s.runFor(time.Second / 2)
		s.listen(2).do("rpush q x")
		if s.runFor(10 * time.Second); took >= wanRoundTrip/2 {
			t.Errorf("the item has taken %v", took)
		}
	})
}

// A strict key has one leader for all data centres, also for clients at local levels.
func TestStrictKeysStayLinearizableAcrossCentres(t *testing.T) {
	inTwoCentres(t, func(s *scene) {
		first := s.listen(0)
		for _, command := range []string{"quorum set r quorum w quorum strict timeout 20000", "set n 0"} {
			if r := first.do(command); r.String() != "OK" {
				t.Errorf("%s: %s", command, r.Raw)
			}
		}
		s.runFor(time.Second)
		replies := map[string]bool{}
		for _, commands := range [][]string{{"incr n"}, {"multi", "incr n", "exec"}, {"multi", "incr {n}plain", "incr n", "exec"}} {
			for m := range s.machines {
				l := s.listen(m)
				l.send("quorum set timeout 20000", nil)
				for _, command := range commands {
					l.send(command, func(r redcon.RESP) {
						if r.Type == redcon.Array {
							r = lastOf(r)
						}
						replies[r.String()] = true
					})
				}
			}
			s.runFor(10 * time.Second)
		}
		for n := range 3 * len(s.machines) {
			if !replies[fmt.Sprint(n+1)] {
				t.Errorf("the replies are %v", replies)
				break
			}
		}
	})
}

// The primary of a data centre dies with writes on their way. Assignments are retried there.
func TestLocalAssignmentsSurviveTheirPrimary(t *testing.T) {
	need.Long(t)
	inTwoCentres(t, func(s *scene) {
		l, answered := s.listen(0), 0
		for i := range 60 {
			l.send(fmt.Sprint("set key", i, " v"), func(r redcon.RESP) {
				if answered++; r.Type == redcon.Error {
					t.Errorf("key%d: %q", i, r.Raw)
				}
			})
		}
		s.runFor(clientLatency + grain)
		s.machines[2].kill()
		s.runFor(wanRoundTrip / 2)
		if retried := &s.machines[0].up().Coordination.Metrics; answered != 60 || retried.RetriesRun.Load()+retried.RetriesFound.Load() == 0 {
			t.Errorf("%d writes are answered, %d have run again", answered, retried.RetriesRun.Load())
		}
		s.machines[2].start()
	})
}

func TestCheckNearby(t *testing.T) {
	c := Config{Apart: Apart{OnlyLinesFail: true, Distance: wanRoundTrip}}
	for _, row := range []struct {
		op Op
		ok bool
	}{
		{Op{Levels: nearby, Outcome: Acknowledged, Done: time.Millisecond}, true},
		{Op{Levels: quorums, Outcome: Refused}, true},
		{Op{Levels: nearby, Outcome: Refused}, false},
		{Op{Levels: nearby, Outcome: Acknowledged, Done: wanRoundTrip}, false},
	} {
		if err := (&Result{Config: c, History: []*Op{&row.op}}).CheckNearby(); (err == nil) != row.ok {
			t.Errorf("%v: %v", &row.op, err)
		}
	}
}
