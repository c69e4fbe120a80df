package chaos

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"kvstore/tests/lab"
	"kvstore/tests/linear"
)

const (
	// lockTTL is the life of a lock. One holder in stallEvery stands still for longer.
	lockTTL    = 300 * time.Millisecond
	stallEvery = 100
	// settledAfter is the write timeout of the nodes plus the clock skew that they tolerate.
	settledAfter = 1500 * time.Millisecond
)

// strictKeys is the work on keys of which every reply is checked. It is safe for concurrent use.
type strictKeys struct {
	load     *linear.Workload
	resource resource

	mu  sync.Mutex
	ops []*linear.Op // guarded by mu: the commands of do
}

func newStrictKeys() *strictKeys {
	return &strictKeys{load: linear.NewWorkload(linear.Options{
		Keys: []linear.Kind{linear.Counter, linear.Counter, linear.Register, linear.Lock, linear.List, linear.Hash},
		TTL:  lockTTL, Large: true, Scripts: 15, Transactions: 5,
	})}
}

// useWorkload is a step of a client that sends random commands.
func useWorkload(c *client) {
	s := c.strict
	if place, ok := c.pick(); ok {
		q := s.load.Draw(c.random, c.sender(place))
		outcome, reply := c.request(place, q.Commands...)
		s.load.End(q, time.Since(c.start), outcome, reply)
	}
}

// useLock is a step of a client that takes a lock, writes twice to the resource and releases the lock.
func useLock(c *client) {
	s := c.strict
	g := grant{lock: fmt.Sprint("lock:", int(time.Since(c.start)/generation)), token: c.unique("t"), until: time.Now().Add(lockTTL)}
	ttl := fmt.Sprint(lockTTL.Milliseconds() + 1) // deadlines are rounded down
	if s.do(c, "set", g.lock, g.token, "nx", "get", "px", ttl) != linear.Nil {
		return
	}
	if digits, held := strings.CutPrefix(s.do(c, "fence", g.lock), g.token+" "); held {
		g.number, _ = strconv.ParseInt(digits, 10, 64) // the history has the reply
		s.resource.write(g)
		if c.random.IntN(stallEvery) == 0 {
			time.Sleep(lockTTL * 3 / 2)
		}
		if sent := time.Now(); s.do(c, "set", g.lock, g.token, "ifeq", g.token, "px", ttl) == "OK" {
			g.until = sent.Add(lockTTL)
		}
		s.resource.write(g)
	}
	s.do(c, "delex", g.lock, "ifeq", g.token)
}

// do runs a command, records it and returns its reply.
func (s *strictKeys) do(c *client, words ...string) string {
	place, ok := c.pick()
	if !ok {
		return ""
	}
	o := c.sender(place)
	o.Words = words
	o.Outcome, o.Reply = c.request(place, o.Command())
	o.Return = time.Since(c.start)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ops = append(s.ops, &o)
	return o.Reply
}

// verify adds the results of the checks to v. All clients have ended.
func (s *strictKeys) verify(v *verdict) {
	v.violations = append(v.violations, s.resource.violations...)
	switch err := linear.Check(slices.Concat(s.load.History(), s.ops), linear.Bounds{Settle: settledAfter}); {
	case errors.Is(err, linear.ErrUndecided):
		v.undecided++
	case err != nil:
		v.violations = append(v.violations, err.Error())
	}
}

func (c *client) sender(place int) linear.Op {
	return linear.Op{Client: c.id, Node: c.endpoints[place].node, Call: time.Since(c.start)}
}

// request sends commands together, and returns the outcome and the reply of the last.
func (c *client) request(place int, commands ...[]string) (linear.Outcome, string) {
	o := c.send(place, commands...)
	c.requests = append(c.requests, o)
	switch {
	case o.outcome == acknowledged && !o.reply.exists:
		return linear.Acknowledged, linear.Nil
	case o.outcome == acknowledged:
		return linear.Acknowledged, o.reply.value
	case c.conns[place] == nil:
		return linear.Abandoned, o.err
	}
	return linear.OutcomeOf(o.err), o.err
}

// textOf returns the text of a reply. The items of an array are separated by spaces.
func textOf(r lab.Reply) string {
	items := make([]string, len(r.Items))
	for i, item := range r.Items {
		if items[i] = textOf(item); item.Nil {
			items[i] = linear.Nil
		}
	}
	return r.Text + strings.Join(items, " ")
}
