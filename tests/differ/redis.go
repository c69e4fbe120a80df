package main

import (
	"context"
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

// redis is the server that says which replies are possible.
type redis struct {
	lab.Server
	mu    sync.Mutex                // held during a check
	conns [1 + maxClients]*lab.Conn // by client; the first prepares the keys, and reads them at the end
}

func startRedis(program, dir string) (*redis, error) {
	r, socket := &redis{Server: lab.Server{Name: "redis", Dir: filepath.Join(dir, "redis")}}, filepath.Join(dir, "socket")
	r.Command = lab.RedisCommand(program, socket)
	if err := r.Start(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), lab.Patience)
	defer cancel()
	for i := range r.conns {
		if err := r.Await(ctx, "it listens", func() bool { r.conns[i], _ = lab.Dial(socket, lab.Patience); return r.conns[i] != nil }); err != nil {
			r.Kill()
			return nil, err
		}
	}
	if err := expectSuccess(r.conns[0], loading...); err != nil {
		r.Kill()
		return nil, err
	}
	return r, nil
}

// searchWithin limits the search for the order of one story.
const searchWithin = 20 * time.Second

// check is linear.CheckOn for a run. With freeAborts, an EXEC that watches a missing key may reply null without cause.
func (r *redis) check(p *play, freeAborts bool) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	m := &machine{redis: r, play: p, freeAborts: freeAborts, requests: map[*linear.Op]*request{}}
	var history []*linear.Op
	for _, q := range p.requests {
		history, m.requests[&q.Op] = append(history, &q.Op), q
	}
	verdict := linear.CheckOn(m.run, history, searchWithin)
	if m.err != nil {
		return fmt.Errorf("ask Redis: %w", m.err)
	}
	return verdict
}

// machine runs the requests of one run on Redis.
type machine struct {
	*redis
	play       *play
	freeAborts bool
	requests   map[*linear.Op]*request
	done       []*linear.Op // the order that Redis has run; nil before the first
	err        error        // of a connection
}

// run implements linear.Machine. Unless the order continues the last one, Redis begins anew.
func (m *machine) run(order []*linear.Op) (want, state string) {
	last := len(order) - 1
	if m.done == nil || !slices.Equal(m.done, order[:last]) {
		m.reset()
		for _, o := range order[:last] {
			m.do(m.requests[o])
		}
	}
	q := m.requests[order[last]]
	reply := m.do(q)
	if m.done = order; (comparison{q.listsBesideWrites(m.play.requests)}).ofStep(q.step, q.reply, reply) {
		return q.Reply, m.state()
	}
	if want = reply.String(); q.isUnknown() {
		state = m.state()
	}
	return want, state
}

func (m *machine) send(client int, calls ...[]string) lab.Reply {
	if m.err != nil {
		return lab.Reply{}
	}
	replies, err := m.conns[client].Pipeline(lab.Patience, calls...)
	if m.err = err; err != nil {
		return lab.Reply{}
	}
	return replies[len(replies)-1]
}

func (m *machine) reset() {
	for client := 1; client <= maxClients; client++ {
		m.send(client, []string{"UNWATCH"})
	}
	m.send(0, slices.Concat([][]string{{"SELECT", "0"}, {"FLUSHALL"}}, expandAll(m.play.preparation(true), m.play.name))...)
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
	case q.reply.Nil && q.spelling == multi && (q.watchesLoosely(m.play.requests) || m.freeAborts && m.watchesMissingKey(q)):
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

// state returns the data of Redis, and which clients have a watched key that has changed.
func (m *machine) state() string {
	state := m.send(0, append([]string{"EVAL", stateScript, "0"}, expand(keyNames(), m.play.name)...)).Text
	for field := range strings.FieldsSeq(m.send(0, []string{"CLIENT", "LIST"}).Text) {
		if strings.HasPrefix(field, "flags=") {
			state += field
		}
	}
	return state
}
