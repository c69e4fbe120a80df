package reread

import (
	"slices"
	"sync"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/coordinator/writes"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
)

// Method is the method of wire.Branch that carries a question.
const Method = 32

var (
	errNeedsClaims = op.Internal("the program has to run as a transaction")
	errWouldWait   = op.Internal("the reread has to wait, which an event loop cannot")
)

// Coordinator runs the rereads of a node, and answers the questions of other nodes.
type Coordinator struct {
	node    *nodestate.Node
	writes  *writes.Coordinator
	readers sync.Pool // *copyReader
}

// New returns the coordinator of a node's rereads.
func New(node *nodestate.Node, w *writes.Coordinator) *Coordinator {
	c := &Coordinator{node: node, writes: w}
	c.readers.New = func() any { return &copyReader{c: c, group: node.Options.Replica.NewGroup()} }
	return c
}

// Submit begins a request that may only read, if it gains by that. It does not block. After false it has done nothing.
func (c *Coordinator) Submit(v *quorum.View, req *op.Request) bool {
	p, gains := c.programOf(v, req)
	size := inflight.SizeOf(req.Key, req.Args)
	if !gains || size > op.Large {
		return false
	}
	r := &run{c: c, program: p}
	if req.Out = r.runOnce(req.Out[:0]); r.err == errNeedsClaims {
		return false
	}
	if req.Key != nil {
		c.node.CountRead(req)
	}
	keep(req)
	req.Track.Take(op.NoPath)
	if r.args = req.Args; r.err == nil {
		r.confirm(func(ok bool) { c.finish(req, ok) })
		return true
	}
	return c.node.Tasks.Go(size, func() {
		var ok bool
		req.Out, ok = r.runAndWait(req.Out[:0])
		c.finish(req, ok)
	})
}

// keep gives a request copies of its key and arguments.
func keep(req *op.Request) {
	_, key, args := inflight.Keep(nil, req.Key, slices.Clone(req.Args))
	if req.Args = args; req.Key != nil {
		req.Key = key
	}
}

// finish completes a request, or has it run as a transaction.
func (c *Coordinator) finish(req *op.Request, isConfirmed bool) {
	if !isConfirmed {
		c.writes.Submit(c.node.View(), req)
		return
	}
	req.Err = nil
	req.Track.End()
	req.Owner.Complete(req)
}

// Run runs a script that is likely to only read, at the level W, and appends its reply to out. It blocks. After
// false the script has to run as a transaction.
func (c *Coordinator) Run(programs op.Programs, args [][]byte, levels op.Levels, out []byte) (_ []byte, ok bool) {
	r := &run{c: c, program: program{programs, args, levels, true}}
	return r.runAndWait(out)
}
