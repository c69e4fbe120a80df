package forming

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"

	"kvstore/cluster/ring"
	"kvstore/tests/need"
)

var worlds = flag.Uint64("worlds", 4000, "how many random orders of events TestOneCluster tries")

// disk is the stored state of a node. A lost disk is replaced by one with another id, and never
// comes back.
type disk struct {
	id      ring.NodeID
	promise Promise
	in      uint64
}

// process is the state of a running node.
type process struct {
	attempt *Attempt
	round   int // unique over all processes, to recognize late answers
	answers map[ring.NodeID]Answer
}

// host is one of the configured addresses.
type host struct {
	disk
	process
	before ring.NodeID // id of the previous disk, which gossip may still report
}

// message is a message in flight: a function that runs at the receiver, if that still has the disk
// to which it was sent.
type message struct {
	to      ring.NodeID
	slow    bool // many others overtake it
	deliver func(*host)
}

// world simulates some nodes that name each other, and the messages between them.
type world struct {
	t        *testing.T
	rand     *rand.Rand
	hosts    []*host
	weights  [events]int // relative frequency of each event
	messages []message
	last     uint64 // last drawn number, for ids, clusters and rounds
	founded  int
	log      []string
}

func (w *world) draw() uint64 { w.last++; return w.last }

func (w *world) say(format string, args ...any) {
	w.log = append(w.log, fmt.Sprintf(format, args...))
}

func newWorld(t *testing.T, seed uint64, size int) *world {
	w := &world{t: t, rand: rand.New(rand.NewPCG(seed, 0))}
	for range size {
		w.hosts = append(w.hosts, &host{disk: disk{id: w.newID()}})
	}
	w.weights = [events]int{delivery: 40 + w.rand.IntN(60), kill: w.rand.IntN(3), loss: w.rand.IntN(4), joining: w.rand.IntN(6), attempting: 10 + w.rand.IntN(20), giveUp: 1 + w.rand.IntN(4)}
	return w
}

// newID returns ids in random order, because the lowest one founds.
func (w *world) newID() ring.NodeID { return ring.NodeID(w.rand.Uint64N(1<<20)<<20 | w.draw()) }

func (w *world) send(to ring.NodeID, deliver func(*host)) {
	w.messages = append(w.messages, message{to, w.rand.IntN(6) == 0, deliver})
}

// enter does the same as adopt in package node.
func (w *world) enter(p *host, cluster uint64) {
	if p.in == 0 && p.promise.Admits(cluster) {
		p.in, p.attempt = cluster, nil
		w.say("%v is in %d", p.id, cluster)
	}
}

func (w *world) answer(p *host, r Request) (a Answer) {
	if p.in != 0 {
		return Answer{In: p.in}
	}
	p.promise, a = p.promise.Vote(p.id, r)
	return a
}

// begin starts an attempt among the nodes that gossip reports. Late means that gossip does not know
// of a lost disk yet.
func (w *world) begin(p *host, late bool) {
	var members []ring.NodeID
	for _, other := range w.hosts {
		id := other.id
		if late && other != p && other.before != 0 && w.rand.IntN(8) == 0 {
			id = other.before
		}
		members = append(members, id)
	}
	p.attempt = NewAttempt(p.id, members, w.draw())
	w.ask(p)
}

// ask starts a round.
func (w *world) ask(p *host) {
	p.round = int(w.draw())
	own := w.answer(p, p.attempt.Ask())
	p.answers = map[ring.NodeID]Answer{p.id: own}
	request, asker, round := p.attempt.AskOthers(own), p.id, p.round
	for _, id := range p.attempt.members {
		if id == p.id {
			continue
		}
		w.send(id, func(to *host) {
			a := w.answer(to, request)
			w.say("%v answers %+v to %+v of %v", to.id, a, request, asker)
			w.send(asker, func(p *host) {
				if p.attempt != nil && p.round == round {
					p.answers[id] = a
				}
			})
		})
	}
}

// judge ends a round with the answers that have arrived.
func (w *world) judge(p *host) {
	o := p.attempt.Judge(p.answers)
	switch o.Step {
	case Again:
		w.ask(p)
		return
	case Found:
		if p.promise != (Promise{o.Cluster, p.id}) {
			break
		}
		w.founded++
		members := p.attempt.members
		w.enter(p, o.Cluster)
		for _, id := range members {
			w.send(id, func(to *host) { w.enter(to, o.Cluster) })
		}
	case Follow:
		if next, ok := p.promise.Follow(p.id, o.Cluster, o.Void); ok {
			p.promise = next
			w.say("%v follows %d", p.id, o.Cluster)
		}
	}
	p.attempt = nil
}

// join asks another node for admission.
func (w *world) join(p, at *host) {
	who := p.id
	w.send(at.id, func(at *host) {
		if in := at.in; in != 0 {
			w.send(who, func(p *host) { w.enter(p, in) })
		}
	})
}

// deliver delivers a random message. Some are delivered again later, or lost.
func (w *world) deliver(faults bool) {
	if len(w.messages) == 0 {
		return
	}
	i := w.rand.IntN(len(w.messages))
	l := w.messages[i]
	if faults && l.slow && w.rand.IntN(20) > 0 {
		return
	}
	if !faults || w.rand.IntN(20) > 0 {
		w.messages[i] = w.messages[len(w.messages)-1]
		w.messages = w.messages[:len(w.messages)-1]
	}
	if faults && w.rand.IntN(40) == 0 {
		return
	}
	for _, p := range w.hosts {
		if p.id == l.to {
			l.deliver(p)
		}
	}
}

// These are the events of a world.
const (
	delivery = iota
	kill     // and restart on the same disk
	loss     // of a disk
	joining
	attempting // a round begins, or ends with all answers
	giveUp     // a round ends with the answers that have arrived
	events
)

// step makes one random event happen.
func (w *world) step() {
	all := 0
	for _, weight := range w.weights {
		all += weight
	}
	event, n := 0, w.rand.IntN(all)
	for ; n >= w.weights[event]; event++ {
		n -= w.weights[event]
	}
	p, other := w.hosts[w.rand.IntN(len(w.hosts))], w.hosts[w.rand.IntN(len(w.hosts))]
	switch {
	case event == delivery:
		w.deliver(true)
	case event == kill:
		p.process = process{}
	case event == loss:
		w.say("%v loses its disk", p.id)
		*p = host{disk: disk{id: w.newID()}, before: p.id}
	case event == joining:
		w.join(p, other)
	case p.in != 0:
	case event == attempting && p.attempt == nil:
		w.begin(p, true)
	case p.attempt != nil && (event == giveUp || len(p.answers) == len(w.hosts)):
		w.judge(p)
	}
}

// check checks the invariant.
func (w *world) check(seed uint64) {
	in := uint64(0)
	for _, p := range w.hosts {
		if p.in != 0 && in != 0 && p.in != in {
			for _, line := range w.log {
				w.t.Log(line)
			}
			w.t.Fatalf("seed %d: there are clusters %d and %d", seed, in, p.in)
		}
		in = max(in, p.in)
	}
}

// runWithoutFaults runs without faults until all nodes are in a cluster.
func (w *world) runWithoutFaults(seed uint64) {
	for range 200 {
		whole := true
		for _, p := range w.hosts {
			if p.in != 0 {
				continue
			}
			whole = false
			for _, other := range w.hosts {
				w.join(p, other)
			}
			if p.attempt == nil {
				w.begin(p, false)
			}
		}
		if whole {
			return
		}
		for len(w.messages) > 0 {
			w.deliver(false)
		}
		for _, p := range w.hosts {
			if p.attempt != nil {
				w.judge(p)
			}
		}
		w.check(seed)
	}
	for _, p := range w.hosts {
		w.t.Logf("%v: in %d, %+v", p.id, p.in, p.promise)
	}
	w.t.Fatalf("seed %d: no cluster comes to be", seed)
}

// There is never a second cluster, whatever messages are reordered, lost and repeated, and whatever
// disks are lost. Without faults there is soon one cluster.
func TestOneCluster(t *testing.T) {
	need.Long(t)
	t.Parallel()
	founded, early := 0, 0
	for seed := range *worlds {
		w := newWorld(t, seed, 2+int(seed%3))
		for range 100 + w.rand.IntN(2000) {
			w.step()
			w.check(seed)
		}
		early += w.founded
		w.runWithoutFaults(seed)
		founded += w.founded
	}
	if early < int(*worlds)/2 || founded < int(*worlds) {
		t.Errorf("%d clusters were founded, %d of them while anything could happen", founded, early)
	}
}
