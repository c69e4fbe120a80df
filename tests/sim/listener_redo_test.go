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
	"kvstore/tests/need"
)

// jobLedger records jobs in a sorted set and a hash, and removes half of them again, as Celery does.
type jobLedger struct {
	s       *scene
	keys    [2]string       // the sorted set and the hash
	held    map[string]bool // by job; it has no entry while the outcome is unknown
	jobs    int
	errors  int
	stopped bool
}

// exec runs one command for each key in a transaction. Each must reply 1.
func (j *jobLedger) exec(l *listener, job string, adds bool, then func()) {
	commands := "multi;zrem %s %[3]s;hdel %[2]s %[3]s"
	if adds {
		commands = "multi;zadd %s 1 %[3]s;hset %[2]s %[3]s " + strings.Repeat("x", 40)
	}
	for command := range strings.SplitSeq(fmt.Sprintf(commands, j.keys[0], j.keys[1], job), ";") {
		l.send(command, nil)
	}
	delete(j.held, job)
	l.send("exec", func(r redcon.RESP) {
		if r.Type == redcon.Error {
			j.errors++
			j.work(l)
			return
		}
		if joined(r) != "11" {
			j.s.t.Errorf("EXEC for %s: %q", job, r.Raw)
		}
		j.held[job] = adds
		then()
	})
}

func (j *jobLedger) work(l *listener) {
	if j.stopped {
		return
	}
	j.jobs++
	job, removes := fmt.Sprint("job", j.jobs), j.jobs%4 > 0
	j.exec(l, job, true, func() {
		if removes {
			j.exec(l, job, false, func() { j.work(l) })
		} else {
			j.work(l)
		}
	})
}

// check compares each replica with the acknowledged transactions.
func (j *jobLedger) check() {
	for i, read := range []string{"zrange 0 -1", "hkeys"} {
		for _, m := range j.s.preferenceList(j.keys[i]) {
			found := strings.Fields(j.s.say(m, ones, j.keys[i], read))
			for job, held := range j.held {
				if slices.Contains(found, job) != held {
					j.s.fail("elements", "%s at n%d: %s should be there: %v", j.keys[i], m, job, held)
				}
			}
		}
	}
}

// TestNamedElementsSurviveTheirSoftPrimary makes a soft primary fail under transactions on two slots. No
// client notices a killed one. After any failure, each acknowledged transaction has taken effect once.
func TestNamedElementsSurviveTheirSoftPrimary(t *testing.T) {
	need.Long(t)
	var redos uint64
	for seed := range 2 * *listenerSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			runScene(t, func(c *Config) { c.Seed, c.Machines, c.Pipeliners, c.Loops = seed, 3+2*int(seed%2), 1, 2 }, func(s *scene) {
				random := rand.New(rand.NewPCG(seed, 1))
				var ledgers []*jobLedger
				for round := range 5 {
					s.awaitSettled()
					ledgers = append(ledgers, s.failUnderLedger(random, round))
				}
				s.awaitDisks("the replicas to be equal", s.replicasEqual)
				for _, j := range ledgers {
					j.check()
				}
				redos += s.machines[0].up().Coordination.Metrics.TransactionRedos.Load()
			})
		})
	}
	if redos == 0 {
		t.Error("no transaction was redone")
	}
}

// failUnderLedger runs one round of the test. Its clients use the first machine.
func (s *scene) failUnderLedger(random *rand.Rand, round int) *jobLedger {
	j, victim := &jobLedger{s: s, held: map[string]bool{}}, 0
	for victim == 0 {
		j.keys = [2]string{fmt.Sprint("index", random.Uint32()), fmt.Sprint("jobs", random.Uint32())}
		victim = s.preferenceList(j.keys[random.IntN(2)])[0]
	}
	s.say(0, op.Levels{Mode: op.Sloppy}.Or(quorums), j.keys[0], fmt.Sprint("zadd 0 first; zadd 0 ", strings.Repeat("x", 1+2000*random.IntN(2))))
	for range 3 {
		l := s.listen(0)
		l.do("quorum set r quorum w quorum sloppy")
		j.work(l)
	}
	s.runFor(time.Duration(20_000+random.IntN(40_000)) * time.Microsecond)
	m, kills := s.machines[victim], round < 3
	switch round {
	case 1, 2: // it stores effects that reach only the clients' machine, or no other one
		for other := range s.machines {
			if other > 0 || round == 2 {
				s.net.Block(victim, other)
			}
		}
		s.runFor(time.Duration(random.IntN(3000)) * time.Microsecond)
	case 3:
		s.net.Cut(0, victim)
	case 4:
		s.net.Pause(victim)
	}
	if kills {
		m.kill()
		for other := range s.machines {
			s.net.Unblock(victim, other)
		}
	}
	s.runFor(100 * time.Millisecond)
	j.stopped = true
	if s.runFor(3 * time.Second); kills {
		m.start()
	}
	s.net.Resume(victim)
	if s.awaitWhole("to be whole again"); kills && j.errors > 0 {
		s.t.Errorf("round %d: %d of the transactions of %d jobs have failed", round, j.errors, j.jobs)
	}
	return j
}
