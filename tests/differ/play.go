package main

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/tests/lab"
	"kvstore/tests/linear"
)

// otherDB is the database to which stories move keys. It also has the load of a busy cluster.
const otherDB = "15"

// play is one run of a story on the cluster.
type play struct {
	story
	name      string // replaces @
	db        string // no other story uses it meanwhile
	began     time.Time
	requests  []*request
	heard     []string    // the messages that the subscriber has got
	slowTurns int         // see cluster
	isSlow    atomic.Bool // a slow script has yet to end
}

// request is a step that was sent.
type request struct {
	linear.Op
	step
	reply      lab.Reply
	watches    []*request // of an EXEC
	earlier    []*request // in its pipeline
	inOtherDB  bool
	class      string // of its error of the cluster, if any
	isGivenUp  bool
	meetsFault bool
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

// failureOf returns the error of the cluster that a request has got, or nil.
func (p *play) failureOf(q *request) *failure {
	if q.class == "" {
		return nil
	}
	return &failure{q.Node, q.class, q.Reply, p.began.Add(q.Call), p.began.Add(q.Return), q.flushes(), p.isLarge()}
}

// sized adds to a *failure what the story knows of its keys.
func (p *play) sized(err error) error {
	if f, failed := errors.AsType[*failure](err); failed {
		f.isLarge = p.isLarge()
	}
	return err
}

// markFaults marks the requests that a fault may have met, and reports whether any mark is new. A message is under
// way for a little longer than its request.
func (p *play) markFaults(f *faults) (isNew bool) {
	for _, q := range p.requests {
		if !q.meetsFault && len(f.during(p.began.Add(q.Call), p.began.Add(q.Return+catchUp))) > 0 {
			q.meetsFault, isNew = true, true
		}
	}
	return isNew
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
		for n < min(len(calls), longestPipeline) && calls[n][0] == calls[0][0] {
			n++
		}
		_, err = c.ask(calls[:n]...)
		calls = calls[n:]
	}
	return err
}

const (
	// givesUpAfter is the patience of a client that gives up. A node knows that after 0.2 s of silence.
	givesUpAfter = 300 * time.Millisecond
	// shortInput is the most input behind which a node sees that a client has given up.
	shortInput = 16 << 10
	// returnsAfter is how long such a client takes to connect again.
	returnsAfter = 50 * time.Millisecond
	// slowFor is the processor time of a slow script.
	slowFor = 600 * time.Millisecond
)

// send sends steps in one pipeline, and waits for their replies.
func (p *play) send(c client, steps ...step) (sent []*request) {
	var calls [][]string
	var ends []int
	for _, st := range steps {
		own := st.request(p.name)
		if st.isSlow() {
			own[0][1] = slowed(own[0][1], p.slowTurns)
		}
		own[0] = slices.Concat(spellings[st.spelling].wrapper, own[0])
		calls, ends = append(calls, own...), append(ends, len(calls)+len(own))
	}
	patience := lab.Patience
	if steps[0].givesUp && len(lab.AppendCommand(nil, slices.Concat(calls...)...)) < shortInput/2 {
		patience = givesUpAfter
	}
	o := linear.Op{Client: steps[0].client, Node: c.node.Name, Call: time.Since(p.began)}
	replies, times, err := c.exchange(patience, calls)
	o.Return = time.Since(p.began)
	from := 0
	for i, st := range steps {
		o.Call++ // so the search tries them in their order
		q := &request{step: st, Op: o, earlier: sent}
		switch {
		case ends[i] <= len(replies):
			q.Return = times[ends[i]-1].Sub(p.began)
			q.take(replies[from:ends[i]])
		case patience == givesUpAfter && errors.Is(err, os.ErrDeadlineExceeded):
			q.Outcome, q.Reply, q.isGivenUp = linear.Abandoned, "given up", true
		default:
			q.Outcome, q.Reply, q.class = linear.Abandoned, err.Error(), lost
		}
		if sent, from = append(sent, q), ends[i]; q.Outcome == linear.Acknowledged {
			o.After = &q.Op
		}
	}
	return sent
}

// persist is send. A client that gives up repeats its pipeline beside a slow script, until the script holds it up.
func (p *play) persist(c client, steps []step) (sent []*request) {
	for {
		if steps[0].givesUp {
			time.Sleep(returnsAfter + time.Since(p.began)/4)
		}
		sent = append(sent, p.send(c, steps...)...)
		if slices.ContainsFunc(steps, step.isSlow) {
			p.isSlow.Store(false)
		}
		hasFailed := slices.ContainsFunc(sent, func(q *request) bool { return q.Outcome != linear.Acknowledged })
		if !steps[0].givesUp || hasFailed || !p.isSlow.Load() || time.Since(p.began) > lab.Patience {
			return sent
		}
	}
}

func (s step) isSlow() bool { return s.spelling == slow }

// take takes the replies to the commands of the request.
func (r *request) take(replies []lab.Reply) {
	r.reply = replies[len(replies)-1]
	if i := slices.IndexFunc(replies, func(reply lab.Reply) bool { return outcomeOf(reply) == linear.Refused }); i >= 0 {
		r.reply = replies[i] // EXECABORT may follow
	}
	if r.Outcome, r.Reply = outcomeOf(r.reply), brief(r.reply).String(); r.Outcome != linear.Acknowledged {
		r.class = classOf(r.reply)
	}
}

// act sends the steps of a client. It stops after an error of the cluster, which leaves its WATCH in doubt. A client
// that has given up goes on with a new connection.
func (p *play) act(c client, number int) (sent []*request, err error) {
	var watches []*request
	for _, steps := range p.pipelinesOf(number) {
		if rand.IntN(3) == 0 {
			time.Sleep(rand.N(time.Millisecond)) // each run has another interleaving
		}
		requests := p.persist(c, steps)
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
		if slices.ContainsFunc(requests, func(q *request) bool { return q.class != "" }) {
			break
		}
		if requests[len(requests)-1].isGivenUp {
			time.Sleep(returnsAfter)
			if c, err = connect(c.node, p.db); err != nil {
				break
			}
			defer c.Close()
		}
	}
	return sent, err
}

// run lets each client act at a node of its own, and then reads all data at the first node.
func (p *play) run(nodes []*lab.Node, f *faults) error {
	const subscriber = 1 + maxClients
	var clients [1 + subscriber]client
	for i := range clients {
		if i > 0 && len(p.pipelinesOf(i)) == 0 && (i != subscriber || !p.has("PUBLISH")) {
			continue
		}
		c, err := connect(nodes[i%len(nodes)], p.db)
		if err != nil {
			return err
		}
		defer c.Close()
		clients[i] = c
	}
	if p.has("PUBLISH") {
		if _, err := clients[subscriber].ask(expand([]string{"SUBSCRIBE", channel}, p.name)); err != nil {
			return err
		}
		defer p.listen(clients[subscriber], f)
	}
	var sent [1 + maxClients][]*request
	var errs [1 + maxClients]error
	var acting sync.WaitGroup
	p.isSlow.Store(slices.ContainsFunc(p.steps, step.isSlow))
	p.began = time.Now()
	for i := 1; i <= maxClients; i++ {
		acting.Go(func() { sent[i], errs[i] = p.act(clients[i], i) })
	}
	acting.Wait()
	p.requests = slices.SortedStableFunc(slices.Values(slices.Concat(sent[:]...)), func(a, b *request) int { return cmp.Compare(a.Call, b.Call) })
	return cmp.Or(cmp.Or(errs[:]...), p.readAll(clients[0]))
}

// readAll reads what the run has left, as client 0.
func (p *play) readAll(c client) error {
	inOtherDB, isLost := false, false
	read := func(args ...string) string {
		if isLost {
			return ""
		}
		q := p.send(c, plainStep(0, args...))[0]
		if q.inOtherDB, isLost = inOtherDB, q.Outcome == linear.Abandoned; q.isUnknown() {
			q.Outcome = linear.Refused // a read has no effect
		}
		p.requests = append(p.requests, q)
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
	if _, err := c.ask([]string{"SELECT", otherDB}); err != nil {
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
		r, err := c.ask([]string{"KEYS", "*"}, []string{"DBSIZE"})
		switch {
		case err != nil:
			return err
		case r[1].Text == strconv.Itoa(len(r[0].Items)):
			return nil
		case isLast:
			return &difference{p, fmt.Errorf("%w: %s replies %s after %v, but KEYS lists %s", errMiscount, n.Name, r[1].Text, within, r[0])}
		}
	}
}

// clear deletes the keys of the run, so that listings stay short.
func (p *play) clear(n *lab.Node) error {
	del := expand(append([]string{"DEL"}, keyNames()...), p.name)
	calls := [][]string{del, {"SELECT", p.db}, del}
	if !p.has("MOVE", "COPY") {
		calls = calls[1:]
	}
	return p.sized(do(n, calls...))
}
