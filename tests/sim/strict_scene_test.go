package sim

import (
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
	"kvstore/cluster/rpc/wire"
	"kvstore/tests/linear"
)

// strictScene is a strict run with a fixed schedule, on one partition with three replicas. Three more
// machines can join. The seed decides only the delays of messages and disks.
type strictScene struct {
	*strictRun
	ops map[*Command]*linear.Op
}

// spare is the first machine of a scene that can join.
const spare = 3

// sceneConfig returns the configuration of a scene. Nodes keep no hints, which would hide what a
// replica has missed.
func sceneConfig(seed uint64) Config {
	return Config{
		Seed: seed, Machines: spare + 3, Members: 3, N: 3, Partitions: 1, HintBytes: 1, Timeout: 250 * time.Millisecond,
		Period: 10 * time.Second, Delay: time.Second, GossipStretch: 20, Storage: strictConfig(0).Storage,
		Pipelines: Pipelines{Pipeliners: 1, Loops: 1, Patient: true, Mode: op.Strict},
	}
}

// play runs a schedule, which gets the replicas in the order of their list. It returns the history.
func (s *strictScene) play(schedule func(s *strictScene, a, b, c int)) (history []*linear.Op) {
	if s.ops = make(map[*Command]*linear.Op); s.form() {
		s.runFor(time.Second)
		list := s.replicas(0)
		schedule(s, list[0], list[1], list[2])
	}
	s.close()
	for _, c := range s.commands {
		if o := s.ops[c]; o != nil {
			o.Call, o.Return = c.At+clientLatency, c.Done
			o.Outcome, o.Reply = resultOf(c)
			history = append(history, o)
		}
	}
	return history
}

// send sends a command on a new connection. settings are arguments of QUORUM SET.
func (s *strictScene) send(m int, command string, settings ...string) *Command {
	c := &pipeliner{w: s.World, id: 1, rand: rand.New(rand.NewPCG(0, 0)), home: s.machines[m]}
	o := &linear.Op{Client: len(s.ops), Node: c.home.name(), Words: strings.Fields(command)}
	if !s.await(time.Minute, "a machine to serve", c.home.serves) || !c.connect() {
		return new(Command)
	}
	c.send([][]string{append([]string{"quorum", "set", "strict"}, settings...), o.Command()})
	sent := s.commands[len(s.commands)-1]
	if !slices.Contains(settings, "sloppy") {
		s.ops[sent] = o
	}
	return sent
}

// finish waits for the end of a command.
func (s *strictScene) finish(c *Command) {
	s.await(time.Minute, "a reply", func() bool { return c.Done != 0 })
}

// do runs commands one after another.
func (s *strictScene) do(m int, commands ...string) {
	for _, command := range commands {
		s.finish(s.send(m, command))
	}
}

// noticed is the time in which the nodes of a scene notice a change of their connections.
const noticed = 30 * time.Millisecond

// cut separates a machine from others, after the messages under way have arrived.
func (s *strictScene) cut(m int, others ...int) {
	s.runFor(noticed)
	for _, other := range others {
		s.reject(m, other, 0)
	}
	s.runFor(noticed)
}

// join ends cut and mute.
func (s *strictScene) join(m int, others ...int) {
	for _, other := range others {
		s.reconnect(m, other)
	}
	s.runFor(noticed)
}

// mute drops the messages of a machine to others. No node notices that at once.
func (s *strictScene) mute(m int, to ...int) {
	s.runFor(noticed)
	for _, other := range to {
		s.net.Block(m, other)
	}
}

func (s *strictScene) kill(m int) {
	s.machines[m].kill()
	s.runFor(noticed)
}

// start starts a machine, and waits until it is connected to a peer and has given up on the others.
func (s *strictScene) start(m, peer int) {
	s.machines[m].start()
	s.await(time.Minute, "a connection", func() bool { return s.connected(m, peer) })
	s.runFor(6 * time.Second)
}

// addSpare lets machines join without a partition.
func (s *strictScene) addSpare(machines ...int) {
	s.c.AwaitCommit = true
	for _, m := range machines {
		s.machines[m].join()
	}
	s.awaitWhole("to have the spare machine")
}

// replace begins to move the copy of a machine to the spare one.
func (s *strictScene) replace(m int) {
	s.operate(s.machines[spare], "replace", replan(ring.Replace{Old: s.machines[m].nodeID, New: s.machines[spare].nodeID}), nil)
}

// awaitMove waits until the spare machine is a replica like the others.
func (s *strictScene) awaitMove() {
	s.await(time.Minute, "the move", func() bool {
		_, _, paired := s.newest.Partner(0)
		return !paired && s.newest.Holds(0, s.machines[spare].nodeID)
	})
	s.runFor(noticed)
}

// tap keeps the messages of one kind from a node.
type tap struct {
	rpc.Handler
	kind wire.Kind
	held []func()
}

func (t *tap) Receive(from ring.NodeID, m *wire.Message) {
	if m.Kind != t.kind {
		t.Handler.Receive(from, m)
		return
	}
	kept := new(wire.Message)
	if _, err := kept.Decode(wire.Append(nil, m)); err != nil {
		panic(err) // this program encoded it
	}
	t.held = append(t.held, func() { t.Handler.Receive(from, kept) })
}

// withhold keeps the messages of a kind from a machine while a function runs. deliver delivers them.
func (s *strictScene) withhold(m int, kind wire.Kind, while func()) (deliver func()) {
	o := &s.machines[m].process.rpc.o
	t := &tap{Handler: o.Handler, kind: kind}
	o.Handler = t
	while()
	s.runFor(noticed)
	o.Handler = t.Handler
	return func() {
		for _, receive := range t.held {
			receive()
		}
		t.EndBatch()
		s.runFor(noticed)
	}
}
