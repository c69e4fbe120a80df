package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"kvstore/server/command"
	"kvstore/tests/lab"
	"kvstore/tests/linear"
)

// judge is a server that says which replies are possible.
type judge struct {
	*lab.Server
	isRedis bool
	mu      sync.Mutex                // held during a check
	conns   [1 + maxClients]*lab.Conn // by client; the first prepares the keys, and reads them at the end
}

func startRedis(program, dir string) (*judge, error) {
	j, socket := &judge{Server: &lab.Server{Name: "redis", Dir: filepath.Join(dir, "redis")}, isRedis: true}, filepath.Join(dir, "socket")
	j.Command = lab.RedisCommand(program, socket, "--rdbcompression", "no")
	return j, j.start(socket)
}

// startLoneNode starts the judge of stories with JSON or filters, which that Redis lacks. It gets each command by itself.
func startLoneNode(program, dir string) (*judge, error) {
	nodes, err := newNodes(program, filepath.Join(dir, "judge"), 1, "replication.write_timeout=30s", "replication.read_timeout=30s")
	if err != nil {
		return nil, err
	}
	j := &judge{Server: &nodes[0].Server}
	return j, j.start(nodes[0].Client)
}

func (j *judge) start(address string) (err error) {
	if err := j.Start(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), lab.Patience)
	defer cancel()
	for i := 0; i < len(j.conns) && err == nil; i++ {
		err = j.Await(ctx, "it listens", func() bool { j.conns[i], _ = lab.Dial(address, lab.Patience); return j.conns[i] != nil })
	}
	if err == nil {
		err = j.Await(ctx, "it takes the scripts", func() bool {
			replies, err := j.conns[0].Pipeline(lab.Patience, loading...)
			return err == nil && !slices.ContainsFunc(replies, func(r lab.Reply) bool { return r.Error })
		})
	}
	if err != nil {
		j.Kill()
	}
	return err
}

// searchWithin limits the search for the order of one story.
const searchWithin = 5 * time.Second

// liberty is a rule that a check does without.
type liberty int

const (
	noLiberty    liberty = iota
	freeAborts           // an EXEC that watches a missing key may reply null without cause
	freeMessages         // messages say nothing about the order of commits
	freeGivenUp          // a request that was given up may take effect at any time
)

var errGivenUp = errors.New("a write that was given up follows a later one of its client")

// verdict returns a *difference if no order explains a run. Its cause names the broken rule where that is known.
func (j *judge) verdict(p *play) error {
	err := j.check(p, noLiberty)
	switch _, differs := err.(*linear.Mismatch); {
	case err == nil:
		if err = p.checkDelivery(); err == nil {
			return nil
		}
	case !differs:
		return err
	case p.has("PUBLISH") && j.check(p, freeMessages) == nil:
		err = errMessageOrder
	case slices.ContainsFunc(p.requests, func(q *request) bool { return q.isGivenUp }) && j.check(p, freeGivenUp) == nil:
		err = errGivenUp
	}
	return &difference{p, err}
}

// check is linear.CheckOn for a run. It considers evictions only if no order does without them.
func (j *judge) check(p *play, free liberty) error {
	err := j.checkRequests(p, p.requests, free)
	if _, differs := err.(*linear.Mismatch); differs && p.cluster == full {
		return j.checkRequests(p, slices.Concat(p.requests, possibleEvictions()), free)
	}
	return err
}

// possibleEvictions returns requests with unknown outcomes, each of which deletes a key if it has a deadline.
func possibleEvictions() (all []*request) {
	const evict = "redis.call('SELECT', ARGV[1]) if redis.call('PTTL', ARGV[2]) > 0 then redis.call('DEL', ARGV[2]) end"
	for _, name := range keyNames() {
		for _, db := range []string{"0", otherDB} {
			all = append(all, &request{step: plainStep(0, "EVAL", evict, "0", db, name)})
		}
	}
	return all
}

func (j *judge) checkRequests(p *play, requests []*request, free liberty) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	m := &machine{judge: j, play: p, free: free, requests: map[*linear.Op]*request{}, spoilt: p.spoiltByFlush()}
	m.hasOneOrder = p.hasOneClient() && !slices.ContainsFunc(requests, (*request).isUnknown)
	var history []*linear.Op
	for _, q := range requests {
		history, m.requests[&q.Op] = append(history, &q.Op), q
	}
	verdict := linear.CheckOn(m.run, history, searchWithin)
	if m.err != nil {
		return fmt.Errorf("ask the judge %s: %w", j.Name, m.err)
	}
	return verdict
}

// machine runs the requests of one run on a judge.
type machine struct {
	*judge
	play        *play
	free        liberty
	hasOneOrder bool // so the search needs no states
	requests    map[*linear.Op]*request
	spoilt      map[*request]bool // any reply of these is right
	beginning   [][]string        // the commands that reset the keys
	done        []*linear.Op      // the order that the judge has run; nil before the first
	err         error             // of a connection
}

// run implements linear.Machine. Unless the order continues the last one, the judge begins anew.
func (m *machine) run(order []*linear.Op) (want, state string) {
	last := len(order) - 1
	q := m.requests[order[last]]
	isMissing := func(o *request) bool { return !slices.Contains(order, &o.Op) }
	if m.free != freeMessages && slices.ContainsFunc(m.play.heardBefore(q), isMissing) {
		return "its message before that of another transaction", ""
	}
	if m.done == nil || !slices.Equal(m.done, order[:last]) {
		m.reset()
		for i := range last {
			m.doLast(order[:i+1])
		}
	}
	reply := m.doLast(order)
	m.done = order
	c := comparison{listingsDiffer: q.has("KEYS", "SCAN") && q.listsBesideWrites(m.play.requests), meetsFault: q.meetsFault}
	if q.isUnknown() || m.spoilt[q] || c.ofStep(q.step, q.reply, reply) {
		return q.Reply, m.state()
	}
	if want = brief(reply).String(); want == q.Reply {
		want = "another end of " + want
	}
	return want, ""
}

// doLast runs the last request of an order. One that was given up is dropped once its client has written its key again,
// unless an earlier write of its pipeline has run. A short pipeline then runs whole.
func (m *machine) doLast(order []*linear.Op) lab.Reply {
	q := m.requests[order[len(order)-1]]
	isNewer := func(o *linear.Op) bool {
		r := m.requests[o]
		return r.client == q.client && r.Call > q.Return && r.hasRun() && !r.meetsFault && r.writesKeyOf(q.step)
	}
	binds := func(r *request) bool { return r.writesKeyOf(r.step) && slices.Contains(order, &r.Op) }
	mayBeDropped := q.isGivenUp && !q.meetsFault && !slices.ContainsFunc(q.earlier, binds)
	if mayBeDropped && m.free != freeGivenUp && slices.ContainsFunc(order, isNewer) {
		return lab.Reply{}
	}
	return m.do(q)
}

// send returns the last reply.
func (m *machine) send(client int, calls ...[]string) lab.Reply {
	together := 1
	if m.isRedis {
		together = len(calls)
	}
	var replies []lab.Reply
	for some := range slices.Chunk(calls, together) {
		if m.err == nil {
			replies, m.err = m.conns[client].Pipeline(lab.Patience, some...)
		}
	}
	if m.err != nil {
		return lab.Reply{}
	}
	return replies[len(replies)-1]
}

func (m *machine) reset() {
	for client := 1; client <= maxClients; client++ {
		m.send(client, []string{"UNWATCH"})
	}
	if m.done == nil {
		del := expand(append([]string{"DEL"}, keyNames()...), m.play.name)
		m.beginning = slices.Concat([][]string{{"SELECT", otherDB}, del, {"SELECT", "0"}, del}, expandAll(m.play.preparation(true), m.play.name))
		m.send(0, []string{"FLUSHALL"})
	}
	m.send(0, m.beginning...)
}

// do runs a request.
func (m *machine) do(q *request) lab.Reply {
	st := q.step
	st.calls = slices.Clone(st.calls)
	for i, args := range st.calls {
		if args[0] == "PFCOUNT" && len(args) == 2 { // see noCachedCount
			st.calls[i] = []string{args[0], args[1], args[1]}
		}
	}
	calls := st.request(m.play.name)
	switch {
	case q.reply.Nil && q.spelling == multi && (q.watchesLoosely(m.play.requests) || m.free == freeAborts && m.watchesMissingKey(q)):
		m.send(q.client, []string{"UNWATCH"})
		return q.reply
	case q.watchesLoosely(m.play.requests):
		return m.send(q.client, slices.Insert(calls, 0, []string{"UNWATCH"})...)
	case q.inOtherDB:
		return m.send(q.client, slices.Insert(calls, 0, []string{"SELECT", otherDB})...)
	case !spellings[q.spelling].several && hasFlag(calls[0], command.Blocking):
		// A command that has waited takes effect at one moment too. In a transaction Redis does not wait.
		return m.atOnce(calls[0])
	}
	return m.send(q.client, calls...)
}

// atOnce uses the first connection, because EXEC ends a client's WATCH.
func (m *machine) atOnce(args []string) lab.Reply {
	reply := m.send(0, []string{"SELECT", "0"}, []string{"MULTI"}, args, []string{"EXEC"})
	if len(reply.Items) == 1 {
		return reply.Items[0]
	}
	return reply
}

func (m *machine) watchesMissingKey(q *request) bool {
	return slices.ContainsFunc(q.watches, func(watch *request) bool {
		keys := expand(watch.calls[0][1:], m.play.name)
		return m.send(q.client, append([]string{"EXISTS"}, keys...)).Text != fmt.Sprint(len(keys))
	})
}

// stateScript returns a hash of some keys of a story's databases. Deadlines count in steps, as in replies.
var stateScript = fmt.Sprintf(`local all = {}
for _, db in ipairs{0, %s} do
	redis.call('SELECT', db)
	for _, key in ipairs(ARGV) do
		all[#all + 1] = (redis.call('DUMP', key) or '') .. math.floor(redis.call('PEXPIRETIME', key) / %d)
	end
end
return redis.sha1hex(table.concat(all, ' '))`, otherDB, 1000*deadlineStep/2)

// state returns the data of the judge, and which clients have a watched key that has changed.
func (m *machine) state() string {
	if m.hasOneOrder {
		return ""
	}
	state := m.send(0, append([]string{"EVAL", stateScript, "0"}, expand(keyNames(), m.play.name)...)).Text
	if !m.play.has("WATCH") {
		return state
	}
	if !m.isRedis { // only Redis shows that, so each order of the writes counts
		for _, o := range m.done {
			if q := m.requests[o]; !onlyRead(q.calls) {
				state += fmt.Sprint(q.client, q.Call)
			}
		}
		return state
	}
	for field := range strings.FieldsSeq(m.send(0, []string{"CLIENT", "LIST"}).Text) {
		if strings.HasPrefix(field, "flags=") {
			state += field
		}
	}
	return state
}
