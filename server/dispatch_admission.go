package server

import (
	"time"

	"kvstore/cluster/op"
	"kvstore/server/admission"
	"kvstore/server/command"
)

const (
	// loopShare is how long a pipeline runs before other clients of its event loop go first. It reads the clock
	// once in shareCommands commands.
	loopShare     = time.Millisecond
	shareCommands = 4
	// crowdedRead bounds one read of a socket while clients wait. The rest waits in the kernel.
	crowdedRead = bufferAllowance
)

// distanceReporter is an optional interface of the cluster; see cluster.Node.Distance.
type distanceReporter interface{ Distance() time.Duration }

// newGates returns gates that let one connection fill each event loop.
func newGates(o *Options) (g gates) {
	distance := func() time.Duration { return 0 }
	if c, ok := o.Env.Cluster.(distanceReporter); ok {
		distance = c.Distance
	}
	loops := max(o.Loops, 1)
	if o.EventLoops != nil {
		loops = o.EventLoops.Len()
	}
	for l := range g {
		g[l] = admission.New(o.MaxUnderWay*loops, distance)
	}
	return g
}

// runAdmitted is start for a command on keys. It returns false if the command has to wait for its turn.
func (s *session) runAdmitted(cmd *command.Command, args [][]byte, levels op.Levels) bool {
	l, cost := s.workOf(cmd, args)
	ready := 1 + s.parser.rest/s.parser.size
	if !s.turns.ask(l, cost, ready) {
		return false
	}
	at := s.pipeline.tail
	began := s.start(cmd, args, levels)
	if s.pipeline.isPending(at) {
		s.pipeline.hold(at, s.turns.begin(l, cost, ready))
	}
	return began
}

// workOf returns the lane and the cost of the current command.
func (s *session) workOf(cmd *command.Command, args [][]byte) (l lane, cost int) {
	keys, bytes, writes := 1, s.parser.size, false
	switch {
	case cmd.Op != nil:
		writes = cmd.Op.Write
	case cmd.Scatter != nil:
		keys, _, _ = cmd.Keys(args)
		writes = cmd.Scatter.Op.Write
	case cmd.Has(command.Executes) && s.client.Multi != nil:
		keys, bytes, writes = s.client.Queued, s.client.Multi.Size(), !s.client.Multi.OnlyReads()
	default:
		keys, _, _ = cmd.Keys(args)
		writes = cmd.Flags&command.ReadOnly == 0
	}
	if writes {
		l = writeLane
	}
	return l, admission.Cost(keys, len(args), bytes)
}

// turnWork is the Work that continues with the input once it is the session's turn.
type turnWork session

func (w *turnWork) Run() {
	if s := (*session)(w); !s.flow.isClosed() {
		s.turns.take()
		s.resume()
		s.turns.pass()
	}
}

// MaxRead implements resp.Paced.
func (s *session) MaxRead() int {
	if s.server.gates.isAnyShut() && s.parser.minSize() <= crowdedRead && !s.presence.isListening() {
		return crowdedRead
	}
	return 0
}

// Waits returns for what clients wait, and how long they have waited so far.
func (s *Server) Waits() []command.Wait {
	reads, writes := s.gates[readLane].Stats(), s.gates[writeLane].Stats()
	return []command.Wait{
		{For: "reads", Clients: reads.Waiting, Total: reads.Waited},
		{For: "writes", Clients: writes.Waiting, Total: writes.Waited},
		{For: "memory", Clients: int(s.shortage.clients.Load()), Total: time.Duration(s.shortage.waited.Load())},
	}
}
