package sim

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tidwall/redcon"
)

// tellers are clients that count in one database, through sessions at any node. They connect again after a failure.
//
//   - No acknowledged increment or member is lost, and none appears that was not sent.
//   - While isStrict, no number is told twice, and no reader sees half of a transaction.
type tellers struct {
	*scene
	random   *rand.Rand
	db       int
	levels   []string
	opened   time.Time
	patience time.Duration // for a reply
	isStrict func() bool
	isClosed bool
	accounts map[string]*account
	failures []string
}

// account is a counter, a set, and two counters that a transaction changes together.
type account struct {
	increments, transfers tally
	members               []string // that were acknowledged
	numbers               map[string]bool
	wasSloppy             bool // a transaction may have been torn
}

type tally struct{ sent, acknowledged int }

func newTellers(s *scene, db int, isStrict func() bool, levels ...string) *tellers {
	c := &tellers{scene: s, random: rand.New(rand.NewPCG(s.c.Seed, uint64(300+db))), db: db, levels: levels, opened: time.Now(),
		patience: 5 * time.Second, isStrict: isStrict, accounts: map[string]*account{}}
	for range 4 {
		c.connect()
	}
	return c
}

func (c *tellers) later(do func()) {
	c.loop.after(time.Duration(c.random.Int64N(int64(60*time.Millisecond))), func() {
		if !c.isClosed {
			do()
		}
	})
}

// connect starts a teller at a node that runs.
func (c *tellers) connect() {
	m, level := c.machines[c.random.IntN(len(c.machines))], c.levels[c.random.IntN(len(c.levels))]
	if m.up() == nil || c.net.IsPaused(m.index) {
		c.later(c.connect)
		return
	}
	t := &teller{tellers: c, l: c.listen(m.index), process: m.process}
	t.send([]string{fmt.Sprint("select ", c.db), "quorum set w " + level}, func(redcon.RESP) {})
}

// teller is one connection.
type teller struct {
	*tellers
	l       *listener
	process *process
}

// send sends commands, gives the last reply to then, and goes on with the next step. After a failure it connects anew.
func (t *teller) send(commands []string, then func(redcon.RESP)) {
	isOver := false
	fail := func(why string) {
		if !isOver {
			isOver, t.failures = true, append(t.failures, fmt.Sprintf("%s after %v: %s", commands[0], time.Since(t.opened), why))
			t.later(t.connect)
		}
	}
	if t.process.killed {
		t.later(t.connect)
		return
	}
	t.loop.after(t.patience, func() { fail("no reply") })
	for i, command := range commands {
		t.l.send(command, func(r redcon.RESP) {
			switch {
			case isOver:
			case r.Type == redcon.Error:
				fail(r.String())
			case i == len(commands)-1:
				isOver = true
				then(r)
				t.later(t.step)
			}
		})
	}
}

// step uses an account. Accounts go out of use, so that no later write hides what a fault has done.
func (t *teller) step() {
	name := fmt.Sprint("account:", int(time.Since(t.opened)/(2*time.Second))+t.random.IntN(2))
	if t.accounts[name] == nil {
		t.accounts[name] = &account{numbers: map[string]bool{}}
	}
	a, isStrict := t.accounts[name], t.isStrict()
	switch t.random.IntN(4) {
	case 0:
		a.increments.sent++
		t.send([]string{"incr " + name}, func(r redcon.RESP) {
			if a.increments.acknowledged++; isStrict && a.numbers[r.String()] {
				t.t.Errorf("%s has told the number %s twice", name, r.String())
			}
			a.numbers[r.String()] = a.numbers[r.String()] || isStrict
		})
	case 1:
		member := strconv.FormatUint(t.random.Uint64(), 36)
		t.send([]string{"sadd " + name + ":set " + member}, func(redcon.RESP) { a.members = append(a.members, member) })
	case 2:
		a.transfers.sent, a.wasSloppy = a.transfers.sent+1, a.wasSloppy || !isStrict
		t.send([]string{"multi", "incr " + name + ":left", "incr " + name + ":right", "exec"}, func(redcon.RESP) { a.transfers.acknowledged++ })
	default:
		t.send([]string{"mget " + name + ":left " + name + ":right"}, func(r redcon.RESP) {
			if left, right := pairOf(r); isStrict && !a.wasSloppy && left != right {
				t.t.Errorf("%s shows %d and %d", name, left, right)
			}
		})
	}
}

// pairOf returns the last two numbers of an array.
func pairOf(r redcon.RESP) (left, right int) {
	r.ForEach(func(e redcon.RESP) bool { left, right = right, int(e.Int()); return true })
	return left, right
}

// check follows the end of all faults.
func (c *tellers) check() {
	if c.failed() { // no further request would be answered
		return
	}
	l, acknowledged := c.listen(0), 0
	l.do(fmt.Sprint("select ", c.db))
	l.do("quorum set r all")
	for _, name := range slices.Sorted(maps.Keys(c.accounts)) {
		a := c.accounts[name]
		left, right := pairOf(l.do("mget " + name + ":left " + name + ":right"))
		c.checkCount(name, int(l.do("get "+name).Int()), a.increments)
		c.checkCount(name+":left", left, a.transfers)
		c.checkCount(name+":right", right, a.transfers)
		members := string(l.do("smembers " + name + ":set").Raw)
		for _, member := range a.members {
			if !strings.Contains(members, member) {
				c.t.Errorf("%s:set in database %d has lost a member", name, c.db)
			}
		}
		acknowledged += a.increments.acknowledged
	}
	if acknowledged == 0 {
		c.t.Errorf("database %d has acknowledged no increment: %q", c.db, c.failures)
	}
}

func (c *tellers) checkCount(name string, count int, want tally) {
	if count < want.acknowledged || count > want.sent {
		c.t.Errorf("%s in database %d counts %d, after %d of %d increments were acknowledged", name, c.db, count, want.acknowledged, want.sent)
	}
}
