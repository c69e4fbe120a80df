package main

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"kvstore/tests/lab"
	"kvstore/tests/linear"
)

// otherDB is the database to which stories move keys. It also has the load of a busy cluster.
const otherDB = "15"

// play is one run of a story on the cluster.
type play struct {
	story
	name     string // replaces @
	db       string // no other story uses it meanwhile
	began    time.Time
	requests []*request
}

// request is a step that was sent.
type request struct {
	linear.Op
	step
	reply     lab.Reply
	watches   []*request // of an EXEC
	inOtherDB bool
}

func (r *request) isUnknown() bool { return r.Outcome <= linear.TimedOut }

// firstLooks returns what a request may have done before it waited. On Redis too, XREADGROUP creates its consumer then.
func (r *request) firstLooks() (looks []*request) {
	args := r.calls[0]
	if args[0] != "XREADGROUP" || !slices.Contains(args, "BLOCK") || spellings[r.spelling].several {
		return nil
	}
	for _, name := range keysOf(args) {
		look := &request{Op: r.Op, step: plainStep(r.client, "XGROUP", "CREATECONSUMER", name, args[2], args[3])}
		look.Outcome, look.Reply = linear.Abandoned, ""
		looks = append(looks, look)
	}
	return looks
}

func (r *request) String() string {
	return fmt.Sprintf("%8.2f to %8.2f ms at %s: %s: %.200s", r.Call.Seconds()*1000, r.Return.Seconds()*1000, r.Node, r.step, r.Reply)
}

// errDisturbed says that the cluster has failed a request which a run needs. The run then proves nothing.
var errDisturbed = errors.New("a request has failed")

func outcomeOf(r lab.Reply) linear.Outcome {
	switch {
	case !r.Error:
		return linear.Acknowledged
	case r.Is("NOSCRIPT"), strings.HasPrefix(r.Text, "ERR Function not found"): // see oldFunction
		return linear.Refused
	}
	return linear.OutcomeOf(r.Text)
}

// expectSuccess sends commands, and returns an error unless all succeed.
func expectSuccess(c *lab.Conn, calls ...[]string) error {
	replies, err := c.Pipeline(lab.Patience, calls...)
	if err != nil {
		return fmt.Errorf("%w: %w", errDisturbed, err)
	}
	for i, r := range replies {
		if outcomeOf(r) != linear.Acknowledged {
			return fmt.Errorf("%w: %s: %s", errDisturbed, calls[i][0], r.Text)
		} else if r.Error {
			return fmt.Errorf("%.100q: %s", calls[i], r.Text)
		}
	}
	return nil
}

// client is a connection of a run.
type client struct {
	*lab.Conn
	node string
}

// connect connects to a node, and selects a database.
func connect(n *lab.Node, db string) (client, error) {
	c, err := lab.Dial(n.Client, lab.Patience)
	if err != nil {
		return client{}, fmt.Errorf("%w: %w", errDisturbed, err)
	}
	if err = expectSuccess(c, []string{"SELECT", db}); err != nil {
		c.Close()
	}
	return client{c, n.Name}, err
}

// prepare brings the keys into their states, apart from what takes time. It goes command by command, because
// after an error the others must not run.
func (p *play) prepare(n *lab.Node) error {
	c, err := connect(n, p.db)
	if err != nil {
		return err
	}
	defer c.Close()
	calls := expandAll(p.preparation(false), p.name)
	for len(calls) > 0 && err == nil {
		n := 1
		for n < len(calls) && calls[n][0] == calls[0][0] {
			n++
		}
		err, calls = expectSuccess(c.Conn, calls[:n]...), calls[n:]
	}
	return err
}

// send sends steps in one pipeline, and waits for their replies.
func (p *play) send(c client, steps ...step) (sent []*request) {
	var calls [][]string
	var ends []int
	for _, st := range steps {
		own := st.request(p.name)
		own[0] = slices.Concat(spellings[st.spelling].wrapper, own[0])
		calls, ends = append(calls, own...), append(ends, len(calls)+len(own))
	}
	o := linear.Op{Client: steps[0].client, Node: c.node, Call: time.Since(p.began)}
	replies, err := c.Pipeline(lab.Patience, calls...)
	o.Return = time.Since(p.began)
	from := 0
	for i, st := range steps {
		q := &request{step: st, Op: o}
		if ends[i] > len(replies) {
			q.Outcome, q.Reply = linear.Abandoned, err.Error()
		} else {
			q.take(replies[from:ends[i]])
		}
		if sent, from = append(sent, q), ends[i]; q.Outcome == linear.Acknowledged {
			o.After = &q.Op
		}
	}
	return sent
}

// take takes the replies to the commands of the request.
func (r *request) take(replies []lab.Reply) {
	r.reply = replies[len(replies)-1]
	r.Outcome, r.Reply = outcomeOf(r.reply), r.reply.String()
	if slices.ContainsFunc(replies, func(reply lab.Reply) bool { return outcomeOf(reply) == linear.Refused }) {
		r.Outcome = linear.Refused // EXECABORT may follow
	}
}

// act sends the steps of a client. It stops after an error of the cluster, which leaves its WATCH in doubt.
func (p *play) act(c client, number int) (sent []*request) {
	var watches []*request
	for _, steps := range p.pipelinesOf(number) {
		if rand.IntN(3) == 0 {
			time.Sleep(rand.N(time.Millisecond)) // each run has another interleaving
		}
		requests := p.send(c, steps...)
		for _, q := range requests {
			sent = append(sent, q.firstLooks()...)
			switch sent = append(sent, q); {
			case q.spelling == multi:
				q.watches, watches = watches, nil
			case q.spelling == discard, q.has("UNWATCH"):
				watches = nil
			case q.has("WATCH"):
				watches = append(watches, q)
			}
		}
		if slices.ContainsFunc(requests, func(q *request) bool { return q.Outcome != linear.Acknowledged }) {
			break
		}
	}
	return sent
}

// run lets each client act at a node of its own, and then reads all data at the first node.
func (p *play) run(nodes []*lab.Node) error {
	var clients [1 + maxClients]client
	for i := range clients {
		c, err := connect(nodes[i%len(nodes)], p.db)
		if err != nil {
			return err
		}
		defer c.Close()
		clients[i] = c
	}
	var sent [1 + maxClients][]*request
	var acting sync.WaitGroup
	p.began = time.Now()
	for i := 1; i <= maxClients; i++ {
		acting.Go(func() { sent[i] = p.act(clients[i], i) })
	}
	acting.Wait()
	p.requests = slices.SortedStableFunc(slices.Values(slices.Concat(sent[:]...)), func(a, b *request) int { return cmp.Compare(a.Call, b.Call) })
	return p.readAll(clients[0])
}

// readAll reads what the run has left, as client 0.
func (p *play) readAll(c client) error {
	inOtherDB, isLost := false, false
	read := func(args ...string) string {
		if isLost {
			return ""
		}
		q := p.send(c, plainStep(0, args...))[0]
		if q.inOtherDB, isLost = inOtherDB, q.Outcome == linear.Abandoned; q.Outcome == linear.Acknowledged {
			p.requests = append(p.requests, q)
		}
		return q.reply.Text
	}
	readKeys := func() {
		for _, name := range keyNames() {
			for _, args := range readers(name, read("TYPE", name)) {
				read(args...)
			}
		}
	}
	read("KEYS", "*@*")
	if readKeys(); !p.has("MOVE", "COPY") || isLost {
		return nil
	}
	if err := expectSuccess(c.Conn, []string{"SELECT", otherDB}); err != nil {
		return err
	}
	inOtherDB = true
	readKeys()
	return nil
}

// errMiscount is the error of checkCount.
var errMiscount = errors.New("DBSIZE stays wrong")

// checkCount waits until DBSIZE is the number of keys that KEYS lists, which readAll has compared with Redis. The
// time is for countLags, and for expired keys.
func (p *play) checkCount(n *lab.Node, within time.Duration) error {
	c, err := connect(n, p.db)
	if err != nil {
		return err
	}
	defer c.Close()
	for end := time.Now().Add(within); ; time.Sleep(lab.Pause) {
		isLast := time.Now().After(end)
		r, err := c.Pipeline(lab.Patience, []string{"KEYS", "*"}, []string{"DBSIZE"})
		switch {
		case err != nil || r[0].Error || r[1].Error:
			return errDisturbed
		case r[1].Text == strconv.Itoa(len(r[0].Items)):
			return nil
		case isLast:
			return fmt.Errorf("%w: %s replies %s after %v, but KEYS lists %s", errMiscount, n.Name, r[1].Text, within, r[0])
		}
	}
}

// clear deletes the keys of the run, so that listings stay short. It may fail, because each run has its own names.
func (p *play) clear(n *lab.Node) {
	if c, err := connect(n, p.db); err == nil {
		del := expand(append([]string{"DEL"}, keyNames()...), p.name)
		calls := [][]string{del}
		if p.has("MOVE", "COPY") {
			calls = append(calls, []string{"SELECT", otherDB}, del)
		}
		_ = expectSuccess(c.Conn, calls...)
		c.Close()
	}
}
