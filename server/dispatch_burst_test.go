package server

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/op"
	"kvstore/server/command"
)

// leader is a fakeCluster with a replicated log. Its bursts wait for commit, and end before the key "cold".
type leader struct {
	*fakeCluster
	bursts []*op.Request
	sizes  []int // of all bursts so far
}

func (*leader) HasOneLog(uint8) bool { return true }
func (*leader) LeadsLog(uint8) bool  { return true }

func (l *leader) RunBurst(r *op.Request, commands []op.Plain) (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for r.Out = r.Out[:0]; n < len(commands) && string(commands[n].Key) != "cold"; n++ {
		c := &commands[n]
		one := op.Request{Op: c.Op, DB: r.DB, Proto: r.Proto, Key: c.Key, Args: c.Args}
		c.Found = l.data[string(append([]byte{r.DB}, c.Key...))] != nil
		l.run(&one)
		r.Out = append(r.Out, one.Out...)
		c.End = len(r.Out)
	}
	if n > 0 {
		l.bursts, l.sizes = append(l.bursts, r), append(l.sizes, n)
	}
	return n
}

// commit ends the bursts that wait, the latest first.
func (l *leader) commit(err error) {
	for _, r := range slices.Backward(l.bursts) {
		if r.Err = err; err != nil {
			r.Out = r.Out[:0]
		}
		l.complete(r)
	}
	l.bursts = nil
}

// answer commits until the session has nothing more to run, and returns its replies.
func (l *leader) answer(p *pipe) string {
	replies := p.take()
	for len(l.bursts) > 0 {
		l.commit(nil)
		replies += p.take()
	}
	return replies
}

func openLeader(t *testing.T, o Options) (*leader, *Server, *pipe) {
	l := &leader{fakeCluster: newFake()}
	l.levels = strictQuorums
	s, p := open(t, l, o)
	s.SetOrderedPipelines(true)
	return l, s, p
}

func TestBurstKeepsTheOrderOfReplies(t *testing.T) {
	redirect := func(key []byte) (int, string) { return 1, map[string]string{"away": "other:1"}[string(key)] }
	for _, c := range []struct {
		commands, want string
		bursts         []int
	}{
		{"set a 1;get a;get b", "+OK 1 $-1", []int{3}},
		{"set a 1;get a;ping;select 1;get a", "+OK 1 +PONG +OK $-1", []int{2, 1}},
		{"set a 1;set cold 2;get a;get cold", "+OK +OK 1 2", []int{1}},
		{"set cold 1;get cold", "+OK 1", nil},
		{"set a 1;get;get a", "+OK -ERR wrong number of arguments for 'get' command 1", []int{1, 1}},
		{"set a 1;get away;get a", "+OK -MOVED 1 other:1 1", []int{1}},
		{"set a 1;get a;mget a b;get a", "+OK 1 *2 1 $-1 1", nil},
		{"set a 1;multi;get a;exec", "+OK +OK +QUEUED *1 1", nil},
		{"set a 1;get a;get \"a", "+OK 1 -ERR Protocol error: unbalanced quotes in request", nil},
		{"client reply skip;set a 1;get a;get b", "1 $-1", []int{3}},
		{"client reply skip;set cold 1;get cold", "1", nil},
		{"client reply off;set a 1;get a;client reply on;get a", "+OK 1", []int{2}},
	} {
		t.Run(c.commands, func(t *testing.T) {
			l, _, p := openLeader(t, Options{Redirect: redirect})
			replies := p.send(strings.ReplaceAll(c.commands, ";", "\n") + "\n")
			if len(l.bursts) > 0 && replies != "" {
				t.Errorf("before the commit: %q", replies)
			}
			if expectWords(t, replies+l.answer(p), c.want); !slices.Equal(l.sizes, c.bursts) {
				t.Errorf("bursts of %v commands, want %v", l.sizes, c.bursts)
			}
			if q := &p.session.(*session).pipe.Queue; q.Len() != 0 || q.Commands() != 0 {
				t.Errorf("%d entries and %d commands are left", q.Len(), q.Commands())
			}
		})
	}
}

func TestGuardRefusesACommandAmongThoseOfABurst(t *testing.T) {
	l, s, p := openLeader(t, Options{})
	if err := s.table.Disable([]string{"strlen"}); err != nil {
		t.Fatal(err)
	}
	replies := p.send("set a 1\nget a\nstrlen a\nget a\n") + l.answer(p)
	expectWords(t, replies, "+OK 1 -ERR unknown command 'strlen', with args beginning with: 'a' 1")
}

func TestEachCommandOfABurstIsCounted(t *testing.T) {
	l, s, p := openLeader(t, Options{Env: &command.Env{Slow: new(command.SlowLog)}})
	stats, get := s.stats, &s.stats.Commands[s.table.Lookup([]byte("get")).Index()]
	p.send("set a x\nget a\nget b\nget c\nincr a\n")
	l.answer(p)
	p.send("client reply skip\nset a y\nget a\nset b z\n")
	l.commit(op.ErrTimeout)
	if replies := p.take(); strings.Count(replies, "-TIMEOUT") != 2 || strings.Count(replies, "\n") != 2 {
		t.Errorf("after a timeout: %q", replies)
	}
	got := []int64{
		stats.Processed.Load(), stats.Hits.Load(), stats.Misses.Load(), stats.Errors.Load(), stats.Timeouts.Load(),
		get.Calls.Load(), get.Failed.Load(),
	}
	if want := []int64{9, 1, 2, 4, 3, 4, 1}; !slices.Equal(got, want) || get.Nanos.Load() == 0 {
		t.Errorf("counts %v, want %v; GET has taken %d ns", got, want, get.Nanos.Load())
	}
}

func TestSlowLogOfABurst(t *testing.T) {
	for limit, want := range map[time.Duration]string{time.Second: ":1", time.Microsecond: ":3"} {
		synctest.Test(t, func(t *testing.T) {
			l, s, p := openLeader(t, Options{Env: &command.Env{Slow: new(command.SlowLog)}})
			s.env.Slow.SetLimit(limit)
			p.send("get a\nset b value\nset c other\n")
			time.Sleep(time.Second)
			l.answer(p)
			expectWords(t, p.send("slowlog len\n"), want)
			if entries := p.send("slowlog get\n"); !strings.Contains(entries, cmd("set", "b", "value")) {
				t.Errorf("the first write is missing: %q", entries)
			}
		})
	}
}

func TestBurstReportsMisses(t *testing.T) {
	l, s, p := openLeader(t, Options{})
	l.hub.SetEvents("Em")
	subscriber := connect(s)
	subscriber.send("subscribe __keyevent@0__:keymiss\n")
	p.send("set a 1\nget a\nget b\n")
	l.answer(p)
	expectWords(t, subscriber.take(), "*3 message __keyevent@0__:keymiss b")
}

func TestCommandsOfBurstsCountTowardsTheBounds(t *testing.T) {
	for _, o := range []Options{{MaxParked: 8}, {MaxUnderWay: 64}} {
		synctest.Test(t, func(t *testing.T) {
			l, s, p := openLeader(t, o)
			if p.send(sets("a", 1000)); !slices.Equal(l.sizes, []int{8}) {
				t.Errorf("bursts of %v commands are under way", l.sizes)
			}
			p.session.Closed(nil) // the gate is free again
			l.commit(nil)
			p.turn()
			next := connect(s)
			if replies := next.send(sets("b", 1000)) + l.answer(next); replies != strings.Repeat("+OK\r\n", 1000) {
				t.Errorf("%d replies", strings.Count(replies, "\n"))
			}
		})
	}
}
