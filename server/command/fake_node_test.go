package command

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"kvstore/cluster/keyspace"
	"kvstore/cluster/node/clientpause"
	"kvstore/cluster/op"
	"kvstore/cluster/pubsub"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/server/acl"
	"kvstore/server/lua"
	"kvstore/server/push"
	"kvstore/tests/fake"
)

// fakeNode is a cluster of one node in memory. It runs operations like the coordinator, at a time
// that the test sets.
type fakeNode struct {
	Requests // nil, so other methods panic
	Keys
	Topology

	id      vclock.Incarnation
	rules   vclock.Rules
	now     int64 // Unix milliseconds
	clock   hlc.Timestamp
	objects map[fakeKey]*vclock.Object
	writes  int // number of changes
	fail    func(r *op.Request) error
	scanErr error
	records *countedRecords // replaces objects if it is set
}

type fakeKey struct {
	db  uint8
	key string
}

const testNow = 1_700_000_000_000

func newFakeNode() *fakeNode {
	return &fakeNode{id: 1, now: testNow, objects: map[fakeKey]*vclock.Object{}}
}

func (n *fakeNode) Do(_ context.Context, r *op.Request) error {
	if n.fail != nil {
		if err := n.fail(r); err != nil {
			return err
		}
	}
	r.Out = n.run(r)
	return nil
}

func (n *fakeNode) run(r *op.Request) []byte {
	k := fakeKey{r.DB, string(r.Key)}
	o := n.objects[k]
	if o == nil {
		o = new(vclock.Object)
	}
	key, args := sent(r)
	c := op.Call{Args: args, Key: key, DB: r.DB, Proto: r.Proto, MaxValue: op.DefaultMaxValue}
	if n.records != nil {
		return n.records.run(r.Op, k, &op.Run{Call: c})
	}
	before := n.clock
	if err := op.RunByRules(n.rules, r.Op, &c, o, n.now, n.nextDot); err != nil {
		panic(err)
	}
	if n.clock == before {
		return c.Out
	}
	if !r.Op.Write {
		panic("a reading operation wrote: " + r.Op.Name)
	}
	n.objects[k] = o
	n.writes++
	return c.Out
}

// fakeTx is a transaction that stores each step at once.
type fakeTx struct {
	op.Tx // nil, so other methods panic
	node  *fakeNode
}

func (x fakeTx) Do(steps []op.Step) error {
	for i := range steps {
		s := &steps[i]
		s.Out = append(s.Out, x.node.run(&op.Request{Op: s.Op, DB: s.DB, Proto: s.Proto, Key: s.Key, Args: s.Args})...)
	}
	return nil
}

func (fakeTx) Detached() bool           { return true }
func (fakeTx) Detach() error            { return nil }
func (fakeTx) CommitLast(uint8, []byte) {}
func (fakeTx) MayRedo() bool            { return false }
func (fakeTx) Abort()                   {}
func (fakeTx) Discard()                 {}
func (fakeTx) Context() context.Context { return context.Background() }

// sent returns the key and arguments as another node would receive them.
func sent(r *op.Request) (key []byte, args [][]byte) {
	var m wire.Message
	if _, err := m.Decode(wire.Append(nil, &wire.Message{Kind: wire.Write, Key: r.Key, Args: r.Args})); err != nil {
		panic(err)
	}
	return m.Key, m.Args
}

func (n *fakeNode) nextDot() vclock.Dot {
	n.clock = max(n.clock+1, hlc.FromMillis(n.now))
	return vclock.Dot{Node: n.id, Time: n.clock}
}

func (*fakeNode) Ring() *ring.Ring { return nil }

// Scan returns a page of keys in alphabetical order. The cursor is a position in that order.
func (n *fakeNode) Scan(_ context.Context, q keyspace.Query) (keyspace.Page, error) {
	if n.scanErr != nil {
		return keyspace.Page{}, n.scanErr
	}
	var keys []string
	anyName := q
	anyName.Pattern = nil
	for k, o := range n.objects {
		t, deadline := o.Shown()
		if k.db == q.DB && t != op.None && !vclock.Expired(deadline, n.now) && anyName.Takes([]byte(k.key), t) {
			keys = append(keys, k.key)
		}
	}
	slices.Sort(keys)
	var page keyspace.Page
	for i := int(min(q.Cursor, uint64(len(keys)))); i < len(keys); i++ {
		if len(page.Keys) == q.Count {
			page.Cursor = uint64(i)
			break
		}
		page.Keys = append(page.Keys, []byte(keys[i]))
	}
	page.Keys = slices.DeleteFunc(page.Keys, func(name []byte) bool { return !q.Matches(name) })
	return page, nil
}

func (n *fakeNode) RandomKey(ctx context.Context, q keyspace.Query) ([]byte, error) {
	q.Count = 1
	page, err := n.Scan(ctx, q)
	if err != nil || len(page.Keys) == 0 {
		return nil, err
	}
	return page.Keys[0], nil
}

// fakeClient sends commands to a fakeNode, as the server does.
type fakeClient struct {
	t       testing.TB
	node    *fakeNode
	env     *Env
	session *Session
}

func newFakeClient(t testing.TB) *fakeClient {
	node, table := newFakeNode(), NewTable()
	broker := push.NewBroker(pubsub.New(pubsub.Options{}))
	return &fakeClient{t: t, node: node, session: &Session{ID: 1, Proto: 2, Push: broker.Open(1, func() {})},
		env: &Env{Table: table, Requests: node, Keys: node, Topology: node, Readiness: fake.Ready{}, Broker: broker, ClusterPause: clientpause.New(clientpause.Options{Now: time.Now}),
			Stats: NewStats(table), Slow: new(SlowLog), Scripts: lua.NewEngine(lua.Options{Libraries: &fakeLibraries{values: map[string]string{}}})}}
}

// do runs a command and returns its reply in RESP.
func (c *fakeClient) do(args ...string) string {
	c.t.Helper()
	split := make([][]byte, len(args))
	for i, a := range args {
		split[i] = []byte(a)
	}
	cmd, out := c.env.Table.Resolve(nil, split)
	if cmd == nil {
		return string(out)
	}
	request := func(operation *op.Op, key []byte, args [][]byte) *op.Request {
		return &op.Request{Op: operation, DB: c.session.DB, Proto: c.session.Proto, Key: key, Args: args, Levels: c.session.Levels}
	}
	ctx := &Ctx{Session: c.session, Env: c.env, Args: split}
	switch {
	case cmd.Op != nil:
		r := request(cmd.Op, split[cmd.KeyIndex(ctx.Args)], split)
		ctx.Err = c.node.Do(c.t.Context(), r)
		ctx.Out = r.Out
	case cmd.Scatter != nil:
		n, _, _ := cmd.Keys(split)
		var parts []*op.Request
		for i := range n {
			key, part := cmd.Scatter.Part(cmd, split, i)
			r := request(cmd.Scatter.Op, key, part)
			r.Err = c.node.Do(c.t.Context(), r)
			parts = append(parts, r)
		}
		ctx.Out = cmd.Scatter.Gather(nil, parts)
	case cmd.Atomic != nil:
		program := append([][]byte{AppendHeader(nil, &Session{DB: c.session.DB, Proto: c.session.Proto, Account: acl.Fixed(new(acl.User))})}, split...)
		ctx.Out = SplitOutput((&Programs{Env: c.env}).Run(fakeTx{node: c.node}, op.Levels{}, program, nil)).Reply
	case cmd.Local != nil:
		cmd.Local(ctx)
	default:
		cmd.Wait(c.t.Context(), ctx)
	}
	if ctx.Err != nil {
		return string(AppendError(nil, ctx.Err))
	}
	return string(ctx.Out)
}

// oneLine returns a reply with spaces instead of line ends, as scripts write it.
func oneLine(reply string) string {
	return strings.TrimSpace(strings.ReplaceAll(reply, "\r\n", " "))
}

// script runs lines of the form "command => reply". Spaces separate words, and "" is an empty word.
// The line "@ 500" advances the clock by 500 ms. The line "+ n" expects n writes since the last
// such line.
func (c *fakeClient) script(lines string) {
	c.t.Helper()
	writes := c.node.writes
	for line := range strings.Lines(lines) {
		line = strings.TrimSpace(line)
		if line == "" {
			continue
		}
		call, want, _ := strings.Cut(line, "=>")
		words := strings.Fields(call)
		for i, w := range words {
			if w == `""` {
				words[i] = ""
			}
		}
		switch words[0] {
		case "@":
			c.node.now += int64(atoi(words[1]))
			continue
		case "+":
			if got := c.node.writes - writes; got != atoi(words[1]) {
				c.t.Errorf("%d writes, want %s", got, words[1])
			}
			writes = c.node.writes
			continue
		}
		if got := oneLine(c.do(words...)); got != strings.TrimSpace(want) {
			c.t.Errorf("%s\n got %s\nwant %s", call, got, want)
		}
	}
}

func atoi(s string) (n int) {
	for _, d := range s {
		n = n*10 + int(d-'0')
	}
	return n
}
