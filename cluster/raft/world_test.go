package raft

import (
	"bytes"
	"fmt"
	"io"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// This file has the network, the faults, and the one history against which all replicas are checked.

// violation is the panic of a check that has failed.
type violation string

func fail(what string) { panic(violation(what)) }

// caught runs a function, and returns its violation or failed assertion, or "".
func caught(run func()) (what string) {
	defer func() {
		switch p := recover().(type) {
		case nil:
		case violation:
			what = string(p)
		case string:
			what = p
		case runtime.Error:
			what = fmt.Sprintf("%v\n%s", p, debug.Stack())
		default:
			panic(p)
		}
	}()
	run()
	return ""
}

// packet is a message or a forwarded write, from one process to another.
type packet struct {
	Message
	write            *write
	sender, receiver uint64
}

type link struct{ from, to ring.NodeID }

type counts struct{ entries, reads, jumps, elections, replaced, collections, departures int }

type world struct {
	config   Config
	machines []*machine
	ring     placement
	isCut    map[link]bool
	packets  []packet
	editions uint64
	now      hlc.Timestamp
	// out gets the transcript of a conversation; nil in a search.
	out io.Writer

	effects []effect // the data of an entry is an index here
	history []Entry  // all decided entries
	states  []values // after each of them, and before the first
	refused []Position
	leaders map[vclock.Term]uint64 // the process that has led each term
	// A replica has collected tombstones up to horizon, when it had applied collectedAt.
	horizon     hlc.Timestamp
	collectedAt Index
	quorumRead  *quorumRead
	division    Index // the decided entry of the first doubling, or 0
	// hasForked says that a majority has lost data unnoticed, so that no history is to be checked.
	hasForked bool
	counts    counts
}

// newWorld returns some replicas, and some spare machines.
func newWorld(replicas, spares int, c Config) *world {
	w := &world{config: c, isCut: map[link]bool{}, states: []values{{}}, leaders: map[vclock.Term]uint64{}}
	for i := range replicas {
		w.ring.replicas = append(w.ring.replicas, ring.NodeID(i+1))
	}
	for i := range replicas + spares {
		m := &machine{w: w, id: ring.NodeID(i + 1), ring: w.ring, disk: disk{state: State{Standing: Votes}}}
		if i >= replicas {
			m.disk.state = State{Standing: Accepts, Hole: 1}
		}
		m.start()
		w.machines = append(w.machines, m)
	}
	for _, m := range w.machines {
		for _, other := range w.machines {
			m.peers[other.id] = other.edition
		}
	}
	return w
}

func (w *world) machine(id ring.NodeID) *machine { return w.machines[id-1] }

func (w *world) tick() hlc.Timestamp {
	w.now++
	return w.now
}

func (w *world) tell(m *machine, format string, args ...any) {
	if w.out != nil {
		fmt.Fprintf(w.out, "  %s %s\n", m.name(), fmt.Sprintf(format, args...))
	}
}

func (w *world) trace(m *machine, write Write) {
	if write.Restart {
		w.counts.jumps++
	}
	if w.out != nil {
		w.tell(m, "%s", showWrite(m.disk.state, write))
	}
}

func (w *world) reaches(from, to *machine) bool {
	return !from.isDown && !to.isDown && !w.isCut[link{from.id, to.id}]
}

func (w *world) reachedBy(m *machine) []*machine {
	return slices.DeleteFunc(slices.Clone(w.machines), func(other *machine) bool { return other == m || !w.reaches(m, other) })
}

func (w *world) cut(a, b *machine) { w.isCut[link{a.id, b.id}], w.isCut[link{b.id, a.id}] = true, true }

// connect lets two processes notice each other.
func (w *world) connect(a, b *machine) {
	for _, pair := range [][2]*machine{{a, b}, {b, a}} {
		if m, peer := pair[0], pair[1]; m.peers[peer.id] != peer.edition {
			if m.peers[peer.id] != 0 {
				m.Reconnected(peer.id)
			}
			m.peers[peer.id] = peer.edition
		}
	}
}

// connectAll lets all processes notice each other that can.
func (w *world) connectAll() {
	for _, m := range w.machines {
		for _, other := range w.reachedBy(m) {
			w.connect(m, other)
		}
	}
}

func (w *world) send(from *machine, p packet) {
	p.From, p.sender, p.receiver = from.id, from.edition, from.peers[p.To]
	w.packets = append(w.packets, p)
}

// deliver gives a packet to its process. It may outlast its sender, until the receiver has met the next one.
func (w *world) deliver(p packet) {
	to := w.machine(p.To)
	isOpen := !to.isDown && to.edition == p.receiver && to.peers[p.From] == p.sender
	switch {
	case !isOpen || w.isCut[link{p.From, p.To}]:
	case p.write != nil:
		to.begin(*p.write)
	default:
		if w.out != nil {
			fmt.Fprintf(w.out, "  %s -> %s %s\n", nameOf(p.From), to.name(), showMessage(&p.Message))
		}
		to.Step(&p.Message)
		to.observe()
	}
}

// kill ends a process. Its disk keeps all that was written.
func (w *world) kill(m *machine) { m.isDown = true }

// cutPower ends a process, and leaves its disk in one of its unflushed states.
func (w *world) cutPower(m *machine, kept int) {
	if m.disk = m.unflushed[kept]; w.config.FlushesLazily {
		m.disk.state.Standing = Abstains
	}
	m.unflushed, m.isDown = []disk{m.disk}, true
}

// blackOut cuts the power of all machines. With lazy flushes, the history then ends where the latest log leaves it.
func (w *world) blackOut(kept func(*machine) int) {
	latest := w.machines[0]
	for _, m := range w.machines {
		if w.cutPower(m, kept(m)); m.last().After(latest.last()) {
			latest = m
		}
	}
	if w.packets, w.quorumRead = nil, nil; !w.config.FlushesLazily {
		return
	}
	count := 0
	for _, e := range w.history[:min(w.decided(), latest.last().Index)] {
		if latest.disk.state.Terms.at(e.Index) == e.Term {
			count++
		}
	}
	if w.history, w.states = w.history[:count], w.states[:count+1]; w.division > w.decided() {
		w.division = 0
	}
}

// wipe gives a machine an empty disk. Like a fill, it starts with a hole where the others have collected tombstones. It
// gets the newest ring.
func (w *world) wipe(m *machine) {
	m.disk = disk{state: State{Hole: w.collectedAt}, store: store{horizon: w.horizon}}
	m.ring = w.ring
	m.unflushed, m.isDown = []disk{m.disk}, true
}

// damage takes a record from a store.
func (w *world) damage(m *machine, k int) {
	m.OpenHole()
	m.flush()
	m.records[k] = record{}
	m.flush()
}

// collect removes the tombstones up to the horizon to which all replicas agree, if their stores are equal.
func (w *world) collect() bool {
	horizon := hlc.MaxTimestamp
	for _, m := range w.machines {
		if m.isDown || m.records != w.machines[0].records {
			return false
		}
		horizon = min(horizon, m.Agreed())
	}
	if horizon <= w.horizon {
		return false
	}
	w.horizon = horizon
	w.counts.collections++
	for _, m := range w.machines {
		m.horizon, w.collectedAt = horizon, max(w.collectedAt, m.disk.applied)
		for k, r := range m.records {
			if r.value == 0 && r.at <= horizon {
				m.records[k] = record{}
			}
		}
		m.flush()
	}
	return true
}

func (w *world) decided() Index { return Index(len(w.history)) }

func (w *world) isDividedAt(i Index) bool { return w.division != 0 && w.division <= i && !w.hasForked }

func (w *world) effectOf(e Entry) effect {
	if e.Data == nil {
		return effect{}
	}
	i, _ := strconv.Atoi(string(e.Data))
	return w.effects[i]
}

// decide takes an entry that some replica has committed.
func (w *world) decide(e Entry) {
	if w.hasForked || e.Index != w.decided()+1 {
		if w.checkDecided(e.Position); !w.hasForked && !bytes.Equal(e.Data, w.history[e.Index-1].Data) {
			fail("two entries have one position")
		}
		return
	}
	did := w.effectOf(e)
	switch {
	case !w.matches(w.decided(), did.keys, did.saw):
		fail("a write builds on a wrong value")
	case did.keys != 0 && slices.ContainsFunc(w.history, func(d Entry) bool { return w.effectOf(d).value == did.value }):
		fail("a write runs twice")
	case did.keys.has(upperKey) && w.isDividedAt(e.Index):
		fail("a write passes the heir")
	case slices.Contains(w.refused, e.Position):
		fail("a refused write takes effect")
	}
	state := w.states[w.decided()]
	for k := range keys {
		if did.keys.has(k) {
			state[k] = did.record(k, e.Position).value
		}
	}
	w.history, w.states = append(w.history, e), append(w.states, state)
	w.counts.entries++
}

func (w *world) noteLeader(m *machine) {
	switch known := w.leaders[m.Term()]; {
	case m.out.finished < m.leadership.promisedBy: // the only member does nothing until its term is flushed
	case known == 0:
		w.leaders[m.Term()] = m.edition
		w.counts.elections++
		w.tell(m, "leads term %d", m.Term())
	case known != m.edition && !w.hasForked:
		fail("a term has two leaders")
	}
}

func (w *world) isDecided(p Position) bool {
	return p.Index <= w.decided() && w.history[p.Index-1].Position == p
}

func (w *world) checkDecided(p Position) {
	if !w.hasForked && !w.isDecided(p) {
		fail("two replicas have committed different entries")
	}
}

func (w *world) noteOutcome(m *machine, p Position, o Outcome) {
	switch o {
	case Pending:
	case Committed:
		w.tell(m, "acknowledges %s", show(p))
		w.checkDecided(p)
	case Replaced:
		w.tell(m, "reports that %s has not run", show(p))
		w.counts.replaced++
		if w.refused = append(w.refused, p); w.isDecided(p) && !w.hasForked {
			fail("a refused write takes effect")
		}
	}
}

func (w *world) diverged(m *machine) {
	if w.tell(m, "logs an error: it has applied entries that the log lacks"); !w.hasForked {
		fail("a replica has applied entries that the log lacks")
	}
}

// matches reports whether some keys had these values after an index.
func (w *world) matches(i Index, s keySet, v values) bool {
	if w.hasForked {
		return true
	}
	for k := range keys {
		if i > w.decided() || s.has(k) && w.states[i][k] != v[k] {
			return false
		}
	}
	return true
}

// checkMoment demands the values of one moment between an index and now.
func (w *world) checkMoment(from Index, s keySet, v values, otherwise string) {
	for i := from; i <= w.decided(); i++ {
		if w.matches(i, s, v) {
			return
		}
	}
	fail(otherwise)
}
