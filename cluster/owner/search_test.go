package owner

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
	"kvstore/tests/need"
)

// The search tries all orders of the events of three nodes with two partitions: operations that want leads,
// timers, messages, the loss and the return of one connection, and one new ring at each node. Enough time
// passes between two events for every wait to be over.

const (
	searchNodes = 3
	cutA, cutB  = 1, 2 // the nodes whose connection is lost
)

// layouts are the two rings. The second one takes a replica from partition 0, and reorders partition 1.
var layouts = []*Layout{
	{Epoch: 1, Members: []ring.NodeID{1, 2, 3}, Partitions: []Placement{{Replicas: []ring.NodeID{1, 2, 3}, Since: 1}, {Replicas: []ring.NodeID{2, 1}, Since: 1}}},
	{Epoch: 2, Members: []ring.NodeID{1, 2, 3}, Partitions: []Placement{{Replicas: []ring.NodeID{3, 2}, Since: 2}, {Replicas: []ring.NodeID{1, 2}, Since: 1}}},
}

// want is an operation that needs a lead once.
type want struct {
	node ring.NodeID
	part ring.Partition
}

// plot says what happens in a search.
type plot struct {
	wants   []want
	stamps  [searchNodes + 1]hlc.Timestamp
	cut     bool
	newRing bool
}

// message is a request on its way, or its answer.
type message struct {
	from    ring.NodeID
	ask     Ask
	answers []Answer
}

type world struct {
	*plot
	tables   [searchNodes + 1]*Table
	messages []message
	begun    uint8    // wants, as a set
	link     [2]uint8 // for both ends: up, lost, back
	now      time.Time
}

func (t *Table) clone() *Table {
	c := &Table{o: t.o, broken: t.broken, epoch: t.epoch, members: t.members, prompt: maps.Clone(t.prompt), rounds: t.rounds}
	parts := make([]partition, len(*t.parts.Load()))
	for p, s := range t.all {
		d := &parts[p]
		d.word.Store(s.word.Load())
		d.place, d.lead = s.place, s.lead
		d.waiters, d.missing, d.informed, d.former = slices.Clip(s.waiters), slices.Clone(s.missing), slices.Clip(s.informed), slices.Clone(s.former)
	}
	c.parts.Store(&parts)
	c.locals.Store(t.locals.Load()) // the plots have none
	return c
}

// step returns the world after an event at a node.
func (w world) step(id ring.NodeID, e Event) (world, Actions) {
	w.tables[id], w.now = w.tables[id].clone(), w.now.Add(time.Second)
	a := w.tables[id].Step(w.now, e)
	w.messages = slices.Clip(w.messages)
	for _, ask := range a.Asks {
		w.messages = append(w.messages, message{from: id, ask: ask})
	}
	return w, a
}

// misses reports whether a node takes another one for lost.
func (w world) misses(id, other ring.NodeID) bool {
	return id == cutA && other == cutB && w.link[0] == 1 || id == cutB && other == cutA && w.link[1] == 1
}

// deliver returns the world after the next step of a message, and false if it has none now.
func (w world) deliver(i int) (world, bool) {
	m := w.messages[i]
	w.messages = slices.Delete(slices.Clone(w.messages), i, i+1)
	if m.answers == nil && w.misses(m.from, m.ask.Node) {
		m.answers = slices.Repeat([]Answer{Used}, len(m.ask.Partitions))
	}
	if m.answers != nil {
		w, _ = w.step(m.from, Event{Kind: Answered, Node: m.ask.Node, Request: &m.ask.Request, Answers: m.answers})
		return w, true
	}
	w, a := w.step(m.ask.Node, Event{Kind: Asked, Node: m.from, Request: &m.ask.Request})
	m.answers = a.Answers
	w.messages = append(w.messages, m)
	return w, a.Answers != nil
}

// counts returns the partitions for which a node still waits for the answer to a message, as a set.
func (w world) counts(m message) (set uint8) {
	for _, p := range m.ask.Partitions {
		if s := w.tables[m.from].at(p); s.round == m.ask.round && slices.Contains(s.missing, m.ask.Node) {
			set |= 1 << p
		}
	}
	return set
}

// next returns the worlds that can follow: by the nodes' own work, and by events from outside.
func (w world) next() (own, outside []world) {
	for i := range w.messages {
		if after, ok := w.deliver(i); ok {
			own = append(own, after)
		}
	}
	for id := ring.NodeID(1); id <= searchNodes; id++ {
		// Requests that nobody waits for would pile up without end.
		isBehind := slices.ContainsFunc(w.messages, func(m message) bool { return m.from == id && w.counts(m) == 0 })
		if t := w.tables[id]; !isBehind && (t.at(0).awaitsTimer() || t.at(1).awaitsTimer()) {
			after, _ := w.step(id, Event{Kind: Timer, Stamp: w.stamps[id]})
			own = append(own, after)
		}
		if w.newRing && w.tables[id].epoch == 1 {
			after, _ := w.step(id, Event{Kind: Ring, Layout: layouts[1]})
			own = append(own, after)
		}
	}
	for i, wanted := range w.wants {
		if w.begun>>i&1 == 0 {
			after, _ := w.step(wanted.node, Event{Kind: Wanted, Partition: wanted.part})
			after.begun |= 1 << i
			outside = append(outside, after)
		}
	}
	for end, id := range []ring.NodeID{cutA, cutB} {
		// A connection is back only after both ends have lost it.
		if w.cut && w.link[end] < 2 && w.link[end] <= w.link[1-end] {
			after, _ := w.step(id, Event{Kind: PeerLost + Kind(w.link[end]), Node: cutA + cutB - id})
			after.link[end]++
			outside = append(outside, after)
		}
	}
	return own, outside
}

// key has all that decides about the future of the leads.
func (w world) key() string {
	b := []byte{w.begun, w.link[0], w.link[1]}
	set := func(ids []ring.NodeID) (bits byte) {
		for _, id := range ids {
			bits |= 1 << id
		}
		return bits
	}
	for _, t := range w.tables[1:] {
		b = append(b, byte(t.epoch))
		for _, s := range t.all {
			b = append(b, byte(s.state), byte(len(s.waiters)), set(s.missing), set(s.former), byte(s.holderEpoch/2))
			if s.state == asking && s.refused {
				b = append(b, 'r')
			}
		}
	}
	var codes []string
	for _, m := range w.messages {
		code := []byte{byte(m.from), byte(m.ask.Node), byte(m.ask.Epoch), w.counts(m), byte(len(m.answers))}
		for i, p := range m.ask.Partitions {
			if code = append(code, byte(p)); m.answers != nil && m.answers[i] == Later {
				code = append(code, 'l')
			}
		}
		codes = append(codes, string(code))
	}
	slices.Sort(codes)
	for _, code := range codes {
		b = append(append(b, 0xff), code...)
	}
	return string(b)
}

// isAtRest reports whether no request for a lead is left.
func (w world) isAtRest() bool {
	for _, t := range w.tables[1:] {
		for _, s := range t.all {
			if s.state == wanted || s.state == asking {
				return false
			}
		}
	}
	return len(w.messages) == 0
}

var (
	errTwoLeads = errors.New("two nodes that reach each other have the same lead")
	errEndless  = errors.New("a request for a lead never ends")
)

func (w world) checkLeads() error {
	for p := range ring.Partition(2) {
		for a := ring.NodeID(1); a <= searchNodes; a++ {
			for b := a + 1; b <= searchNodes; b++ {
				isCut := w.misses(a, b) || w.misses(b, a)
				if !isCut && w.tables[a].at(p).has(leads) && w.tables[b].at(p).has(leads) {
					return fmt.Errorf("%w: nodes %d and %d, partition %d", errTwoLeads, a, b, p)
				}
			}
		}
	}
	return nil
}

// search visits every world of a plot. From each of them the nodes must be able to come to rest by themselves.
func (p *plot) search(broken rule) (worlds int, err error) {
	first := world{plot: p, now: time.Unix(1000, 0)}
	for id := ring.NodeID(1); id <= searchNodes; id++ {
		first.tables[id] = New(Options{Self: id})
		first.tables[id].broken = broken
		first.tables[id].Step(first.now, Event{Kind: Ring, Layout: layouts[0]})
	}
	numbers, queue, before := map[string]int{first.key(): 0}, []world{first}, [][]int{nil}
	var resting []int
	for i := 0; len(queue) > 0; i++ {
		w := queue[0]
		queue[0], queue = world{}, queue[1:]
		if err := w.checkLeads(); err != nil {
			return len(numbers), err
		}
		if w.isAtRest() {
			resting = append(resting, i)
		}
		own, outside := w.next()
		for j, after := range append(own, outside...) {
			key := after.key()
			n, known := numbers[key]
			if !known {
				n = len(numbers)
				numbers[key], queue, before = n, append(queue, after), append(before, nil)
			}
			if j < len(own) {
				before[n] = append(before[n], i)
			}
		}
	}
	ends := make(map[int]bool)
	for ; len(resting) > 0; resting = resting[1:] {
		if n := resting[0]; !ends[n] {
			ends[n], resting = true, append(resting, before[n]...)
		}
	}
	if len(ends) < len(numbers) {
		err = errEndless
	}
	return len(numbers), err
}

var plots = map[string]*plot{
	"one stamp":       {wants: []want{{2, 0}, {3, 0}}},
	"three nodes":     {wants: []want{{1, 0}, {2, 0}, {3, 0}}, stamps: [4]hlc.Timestamp{0, 3, 2, 1}},
	"crossing":        {wants: []want{{1, 1}, {2, 0}}},
	"lost connection": {wants: []want{{1, 1}, {3, 0}}, cut: true},
	"new ring":        {wants: []want{{1, 0}, {2, 0}}, newRing: true},
	"all of it":       {wants: []want{{1, 0}, {2, 0}}, cut: true, newRing: true},
}

func TestAllOrdersOfEvents(t *testing.T) {
	need.Long(t)
	for name, p := range plots {
		t.Run(name, func(t *testing.T) {
			worlds, err := p.search(0)
			if t.Log(worlds, "worlds"); err != nil {
				t.Error(err)
			}
		})
	}
}
