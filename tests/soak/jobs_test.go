package soak

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"kvstore/tests/lab"
)

const (
	jobSize = 200
	// longestBacklog is far more than a collection keeps in one record.
	longestBacklog = 40
	// streamLength is the MAXLEN of the streams. Trimming with ~ may leave a hundred more.
	streamLength = 100
	// strictPrefix begins the keys that are strict.
	strictPrefix = "strict:"
)

// producing decides whether the next step adds a job. The backlog wanders between empty and longestBacklog.
func producing(l *ledger) bool { return len(l.owed) < longestBacklog && rand.N(2) == 0 }

// work checks a delivered job, and sends the command that completes it.
func work(c *client, l *ledger, text string, complete ...string) {
	number, _, _ := strings.Cut(text, " ")
	job, _ := strconv.Atoi(number) // the comparison finds what is no number
	if text != payload(job, jobSize) {
		c.check(fmt.Errorf("a job is damaged: %q", text))
	}
	c.check(l.deliver(job))
	if _, ok := c.do(complete...); !ok {
		l.doubt(job)
	}
}

// queue is a list of jobs. Its worker moves each job to a second list, and removes it from there.
type queue struct {
	*client
	waiting, running string
	ledger           *ledger
}

func newQueue(c *client, key string) *queue {
	return &queue{c, key, key + ":running", newLedger(strings.HasPrefix(key, strictPrefix))}
}

func (q *queue) step() {
	if producing(q.ledger) {
		_, ok := q.do("RPUSH", q.waiting, payload(q.ledger.last+1, jobSize))
		q.ledger.add(ok)
	} else {
		q.consume()
	}
}

// consume takes its jobs from the second list, which also has those of lost replies.
func (q *queue) consume() {
	q.do("BLMOVE", q.waiting, q.running, "LEFT", "RIGHT", "0.01")
	running, _ := q.do("LRANGE", q.running, "0", "-1")
	for _, job := range running.Items {
		work(q.client, q.ledger, job.Text, "LREM", q.running, "0", job.Text)
	}
}

func (q *queue) finish() {
	for !q.t.Failed() && q.insist("EXISTS", q.waiting, q.running).Text != "0" {
		q.consume()
	}
	q.check(q.ledger.close())
}

// stream is a trimmed stream with two consumer groups.
type stream struct {
	*client
	key    string
	groups [2]*ledger
	newest []entry // acknowledged entries that no trim may have removed
}

type entry struct{ id, text string }

func newStream(c *client, key string) *stream {
	s := &stream{client: c, key: key}
	for group := range s.groups {
		s.groups[group] = newLedger(strings.HasPrefix(key, strictPrefix))
		// A script, because a repeated XGROUP CREATE is an error.
		c.insist("EVAL", "redis.pcall('XGROUP', 'CREATE', KEYS[1], ARGV[1], '$', 'MKSTREAM')", "1", key, strconv.Itoa(group))
	}
	return s
}

func (s *stream) step() {
	slowest := slices.MaxFunc(s.groups[:], func(a, b *ledger) int { return len(a.owed) - len(b.owed) })
	if !producing(slowest) {
		for group := range s.groups {
			s.consume(group)
		}
		return
	}
	text := payload(slowest.last+1, jobSize)
	id, ok := s.do("XADD", s.key, "MAXLEN", "~", strconv.Itoa(streamLength), "*", "job", text)
	for _, l := range s.groups {
		l.add(ok)
	}
	if ok {
		s.newest = append(s.newest, entry{id.Text, text})
		s.newest = s.newest[max(0, len(s.newest)-streamLength/2):] // entries in doubt count in MAXLEN too
	}
}

// consume takes its jobs from the pending entries, which also have those of lost replies. It reports
// whether the group has nothing left.
func (s *stream) consume(group int) (done bool) {
	name := strconv.Itoa(group)
	fresh, read := s.do("XREADGROUP", "GROUP", name, "worker", "COUNT", "1", "BLOCK", "10", "STREAMS", s.key, ">")
	pending, ok := s.do("XREADGROUP", "GROUP", name, "worker", "STREAMS", s.key, "0")
	if !ok {
		return false
	}
	left := entries(pending.Items[0].Items[1])
	for _, e := range left {
		work(s.client, s.groups[group], e.text, "XACK", s.key, name, e.id)
	}
	return read && fresh.Nil && len(left) == 0
}

func entries(list lab.Reply) (all []entry) {
	for _, item := range list.Items {
		e := entry{id: item.Items[0].Text}
		if fields := item.Items[1].Items; len(fields) == 2 {
			e.text = fields[1].Text
		}
		all = append(all, e)
	}
	return all
}

func (s *stream) finish() {
	for group, l := range s.groups {
		for done := false; !done && !s.t.Failed(); {
			done = s.consume(group)
		}
		s.check(l.close())
	}
	stored := entries(s.insist("XRANGE", s.key, "-", "+"))
	if len(stored) > streamLength+100 {
		s.check(fmt.Errorf("%d entries are left after a trim to %d", len(stored), streamLength))
	}
	for _, e := range s.newest {
		if !slices.Contains(stored, e) {
			s.check(fmt.Errorf("entry %s is lost", e.id))
		}
	}
}
