package server

import (
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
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
		g[l] = admission.NewLane(o.MaxUnderWay*loops, distance)
	}
	return g
}

// runAdmitted is start for a command on keys. It returns false if the command has to wait for its turn.
func (s *session) runAdmitted(cmd *command.Command, args [][]byte, levels op.Levels) bool {
	w := s.workOf(cmd, args)
	gate := s.gateFor(w.lane, cmd, args, levels)
	if !s.turns.ask(gate, &w) {
		return false
	}
	if gate.IsBusy() {
		w.isCounted, w.slot = true, s.firstSlot(cmd, args)
	}
	at := s.pipeline.tail
	began := s.start(cmd, args, levels)
	if s.pipeline.isPending(at) {
		s.pipeline.hold(at, s.turns.begin(gate, &w))
	}
	return began
}

// work is what the gates need to know of a command.
type work struct {
	lane  lane
	cost  int
	ready int // the commands of this size that the session has

	isCounted bool // for its slot
	slot      int
}

// workOf describes the current command.
func (s *session) workOf(cmd *command.Command, args [][]byte) (w work) {
	keys, bytes, writes := 1, s.parser.size, cmd.Flags&command.ReadOnly == 0
	switch {
	case cmd.Op != nil:
		writes = cmd.Op.Write
	case cmd.Scatter != nil:
		keys, _, _ = cmd.Keys(args)
		writes = cmd.Scatter.Op.Write
	case s.executes(cmd):
		keys, bytes, writes = s.client.Queued, s.client.Multi.Size(), !s.client.Multi.OnlyReads()
	default:
		keys, _, _ = cmd.Keys(args)
	}
	if writes {
		w.lane = writeLane
	}
	w.cost, w.ready = admission.Cost(keys, len(args), bytes), 1+s.parser.rest/s.parser.size
	return w
}

// executes reports whether a command runs the queued ones.
func (s *session) executes(cmd *command.Command) bool {
	return cmd.Has(command.Executes) && s.client.Multi != nil
}

// eachKey calls fn for the keys of the current command.
func (s *session) eachKey(cmd *command.Command, args [][]byte, fn func(db uint8, key []byte)) {
	if s.executes(cmd) {
		s.client.Multi.EachKey(fn)
	} else {
		cmd.EachStoredKey(s.client.DB, args, fn)
	}
}

// firstSlot returns the slot of the first key of the current command, or that of the empty key.
func (s *session) firstSlot(cmd *command.Command, args [][]byte) int {
	var first []byte
	if 0 < cmd.FirstKey && cmd.FirstKey < len(args) {
		first = args[cmd.FirstKey]
	} else {
		s.eachKey(cmd, args, func(_ uint8, key []byte) {
			if first == nil {
				first = key
			}
		})
	}
	return int(ring.SlotOf(first))
}

// availability is an optional interface of the cluster; see cluster.Node.IsUnavailable.
type availability interface {
	HasUnavailableKeys() bool
	IsUnavailable(key []byte, levels op.Levels) bool
}

// gateFor returns the gate at which the current command asks.
func (s *session) gateFor(in lane, cmd *command.Command, args [][]byte, levels op.Levels) *admission.Gate {
	l := s.server.gates[in]
	if s.needsUnavailableKey(cmd, args, levels) {
		return l.Unavailable()
	}
	if common := l.Common(); common != nil {
		return common
	}
	return l.GateOf(s.firstSlot(cmd, args))
}

func (s *session) needsUnavailableKey(cmd *command.Command, args [][]byte, levels op.Levels) (needs bool) {
	if a := s.server.availability; a != nil && a.HasUnavailableKeys() {
		s.eachKey(cmd, args, func(_ uint8, key []byte) { needs = needs || a.IsUnavailable(key, levels) })
	}
	return needs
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
