package sim

import (
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
	"kvstore/tests/linear"
)

// strictRun is a run whose pipeliners send the requests of a linear.Workload.
type strictRun struct {
	*World
	load   *linear.Workload
	bounds linear.Bounds
	open   []openRequest
}

// openRequest is a request whose end the workload does not know yet.
type openRequest struct {
	*linear.Request
	last int // its last command in World.commands
}

func newStrictRun(c Config, o linear.Options) *strictRun {
	s := &strictRun{load: linear.NewWorkload(o), bounds: linear.Bounds{Settle: c.Timeout + 500*time.Millisecond, Linger: 2 * time.Second}}
	c.draw = s.draw
	s.World = newWorld(c)
	return s
}

func (s *strictRun) run() []*linear.Op {
	if s.form() && s.runPlan() && s.endFaults() && s.readAll() && (!s.inspect() || !s.replicasEqual()) {
		s.converge()
	}
	s.recordReplies()
	s.close()
	return s.load.History()
}

// form is awaitFormed without its idle time.
func (s *strictRun) form() bool {
	for _, m := range s.machines {
		m.start()
		s.runFor(20 * time.Millisecond)
	}
	s.formed = s.await(time.Minute, "the ring to form", s.whole)
	s.runFor(100 * time.Millisecond)
	return s.formed && s.awaitPreferred()
}

// runPlan strikes the faults. Clients send a trickle of commands, and bursts where an error is
// likely: as a fault begins, while it lasts, and as it ends.
func (s *strictRun) runPlan() bool {
	s.net.SetMessageFaults(s.c.MessageFaults)
	s.net.Busy(s.c.Busy)
	s.net.Stall(s.c.Stall)
	s.allow(0, 8)
	for at := time.Duration(0); at < s.c.Plan.Length; at += 100 * time.Millisecond {
		s.allow(at, 1)
	}
	for _, f := range s.c.Plan.Strikes {
		s.loop.after(f.At, func() { s.strike(f) })
		s.allow(f.At-time.Duration(f.Draw>>32%4000)*time.Microsecond, 4)
		for i := range time.Duration(7) {
			s.allow(f.At+f.Length*(i+1)/6-time.Millisecond, 1+s.c.Longest)
		}
	}
	s.planGrowth()
	for _, at := range s.c.Doublings {
		s.allow(at-time.Millisecond, 12)
	}
	s.runFor(s.c.Plan.Length)
	s.inspect()
	for _, m := range s.machines {
		m.offset.Store(int64(m.normalSkew))
	}
	return !s.failed()
}

// allow lets the clients send some commands after a time.
func (s *strictRun) allow(after time.Duration, commands int) {
	s.loop.after(after, func() {
		s.allowed = max(s.allowed, s.issued+commands)
		for _, i := range s.rand.Perm(len(s.pipeliners)) {
			if c := s.pipeliners[i]; commands > 0 && !c.scheduled && (c.conn == nil || len(c.conn.sent) == 0) {
				c.schedule(time.Millisecond)
				commands--
			}
		}
	})
}

func (s *strictRun) draw(c *pipeliner) [][]string {
	s.recordReplies()
	var requests []*linear.Request
	for range 1 + c.rand.IntN(s.c.Longest) {
		requests = append(requests, s.load.Draw(c.rand, s.sender(c)))
	}
	return s.pipeline(c.rand, requests)
}

func (s *strictRun) sender(c *pipeliner) linear.Op {
	return linear.Op{Client: c.id, Node: c.conn.process.machine.name(), Call: time.Since(s.began) + clientLatency}
}

// pipeline returns the commands of requests that are sent next. At sloppy nodes they ask for strict
// mode, for one command or for the connection.
func (s *strictRun) pipeline(r *rand.Rand, requests []*linear.Request) (commands [][]string) {
	for _, q := range requests {
		switch {
		case s.c.Mode == op.Strict:
			commands = append(commands, q.Commands...)
		case len(q.Commands) == 1 && r.IntN(8) > 0:
			commands = append(commands, append([]string{"quorum", "strict"}, q.Commands[0]...))
		default:
			commands = slices.Concat(commands, [][]string{{"quorum", "set", "strict"}}, q.Commands)
		}
		s.open = append(s.open, openRequest{q, len(s.commands) + len(commands) - 1})
	}
	return commands
}

// recordReplies passes the requests that have ended to the workload.
func (s *strictRun) recordReplies() {
	s.open = slices.DeleteFunc(s.open, func(q openRequest) bool {
		c := s.commands[q.last]
		if c.Done != 0 {
			outcome, reply := resultOf(c)
			s.load.End(q.Request, c.Done, outcome, reply)
		}
		return c.Done != 0
	})
}

// resultOf returns the result of a command that has ended. Clients wait longer than any fault lasts, so
// a connection ends only with its process.
func resultOf(c *Command) (linear.Outcome, string) {
	if c.Reply == "" {
		return linear.TimedOut, "(the connection ended)"
	}
	_, reply := redcon.ReadNextRESP([]byte(c.Reply))
	text := replyText(reply)
	return linear.OutcomeOf(text), text
}

// replyText returns a reply as linear.Op has it.
func replyText(r redcon.RESP) string {
	if r.Type == redcon.Bulk && r.Raw[1] == '-' {
		return linear.Nil
	}
	if r.Type != redcon.Array {
		return r.String()
	}
	var items []string
	r.ForEach(func(r redcon.RESP) bool {
		items = append(items, replyText(r))
		return true
	})
	return strings.Join(items, " ")
}

// readAll reads every key after the faults. All must be available again once the calls between nodes
// have timed out whose messages were dropped.
func (s *strictRun) readAll() bool {
	c := s.pipeliners[0]
	for end := time.Now().Add(10 * time.Second); !s.failed(); s.runFor(time.Second) {
		if c.conn == nil && !s.await(time.Minute, "a client to connect", c.connect) {
			break
		}
		first := len(s.commands)
		c.send(s.pipeline(c.rand, s.load.ReadAll(s.sender(c))))
		s.await(time.Minute, "the last replies", func() bool { return s.outstanding() == 0 })
		i := slices.IndexFunc(s.commands[first:], func(read *Command) bool { return read.Outcome != Acknowledged })
		if i < 0 {
			break
		}
		if time.Now().After(end) {
			s.noteLogs()
			s.fail("available", "after the faults: %.200s", s.commands[first+i])
		}
	}
	return !s.failed()
}
