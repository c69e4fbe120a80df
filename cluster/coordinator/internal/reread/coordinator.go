package reread

import (
	"sync"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/internal/reads"
	"kvstore/cluster/coordinator/internal/writes"
	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/flush"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/storage/budget"
	"kvstore/storage/invariant"
)

// Method is the method of wire.Branch that carries a question.
const Method = 32

// readCopies is about the memory of a run for each byte of its request: its keys, their steps, questions and answers.
const readCopies = 12

var (
	errNeedsClaims = op.Internal("the program has to run as a transaction")
	errWouldWait   = op.Internal("the reread has to wait, which an event loop cannot")
)

// Coordinator runs the rereads of a node, and answers the questions of other nodes.
type Coordinator struct {
	node    *nodestate.Node
	reads   *reads.Coordinator
	writes  *writes.Coordinator
	readers sync.Pool // *copyReader
	runs    sync.Pool // *run
	busy    busyKeys
	moments moments
}

// New returns the coordinator of a node's rereads.
func New(node *nodestate.Node, r *reads.Coordinator, w *writes.Coordinator) *Coordinator {
	c := &Coordinator{node: node, reads: r, writes: w}
	c.readers.New = func() any { return &copyReader{c: c, group: node.Options.Replica.NewGroup()} }
	c.runs.New = func() any {
		r := &run{c: c, outcome: make(chan bool, 1)}
		r.round.r = r
		return r
	}
	return c
}

// Submit begins a request that may only read, if it gains by that. It does not block. After false it has done nothing.
func (c *Coordinator) Submit(v *quorum.View, req *op.Request) bool {
	size := inflight.SizeOf(req.Key, req.Args)
	if size > op.Large && budget.Poll(readCopies*size) != nil {
		return false
	}
	p, gains := c.programOf(v, req)
	if !gains {
		return false
	}
	r := c.newRun(p)
	key := r.keep(req)
	if size > op.Large {
		r.runState = runState{err: errWouldWait}
	} else if req.Out = r.runOnce(req.Out[:0]); r.err == errNeedsClaims || r.meetsBusyKey() {
		r.release()
		return false
	}
	if r.req, req.Args = req, r.args; req.Key != nil {
		req.Key = key
		c.node.CountRead(req)
	}
	if req.Track.Take(op.NoPath); r.err == nil {
		r.beginConfirming()
		return true
	}
	return c.node.Tasks.Go(size, func() {
		var ok bool
		req.Out, ok = r.runAndWait(req.Out[:0])
		r.finish(ok)
	})
}

// Run runs a script that is likely to only read, at the level W, and appends its reply to out. It blocks. After
// false the script has to run as a transaction.
func (c *Coordinator) Run(programs op.Programs, args [][]byte, levels op.Levels, readOnly bool, out []byte) (_ []byte, ok bool) {
	r := c.newRun(program{programs: programs, args: args, levels: levels, isOpen: true, readOnly: readOnly})
	defer r.release()
	out, ok = r.runAndWait(out)
	return out, ok && c.node.Options.Flusher.Wait(r.needs()) == nil
}

func (c *Coordinator) newRun(p program) *run {
	r := c.runs.Get().(*run)
	r.program, r.mayBlock = p, false
	return r
}

// release gives a run back for its next use.
func (r *run) release() {
	invariant.Check(r.round.id == 0, "reread: a run is released during a round")
	r.program, r.req, r.v, r.index, r.reply, r.round.steps = program{}, nil, nil, nil, nil, nil
	r.forgetAway()
	if max(len(r.keys), cap(r.away)) <= 4*inflight.FewKeys && cap(r.mem)+cap(r.names) <= inflight.MaxKept {
		r.c.runs.Put(r)
	}
}

// keep copies the key and the arguments of a request. It comes before the program, whose last steps may outlast Submit.
func (r *run) keep(req *op.Request) (key []byte) {
	r.mem, key, r.keptArgs = inflight.Keep(r.mem, req.Key, append(r.keptArgs[:0], req.Args...))
	r.args = r.keptArgs
	return key
}

// finish completes the request, or has it run as a transaction.
func (r *run) finish(isConfirmed bool) {
	c, req := r.c, r.req
	if !isConfirmed {
		r.mem, r.keptArgs = nil, nil // the request keeps them
		r.release()
		c.writes.Submit(c.node.View(), req)
		return
	}
	defer r.release()
	req.Err, req.Needs = nil, r.needs()
	req.Track.End()
	req.Done.Complete(req)
}

// needs returns the position behind the last write of the keys that the run has read.
func (r *run) needs() flush.Position {
	at, agreement := flush.None, r.c.node.Options.AgreementOf(r.c.node.View().Ring)
	for i := range r.keys {
		at = max(at, r.c.needs(agreement, &r.keys[i].Key))
	}
	return at
}
