package raft

import (
	"fmt"
	"slices"
	"strconv"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// This file has a host as small as it can be: a disk, a store of three keys, and an applier. It checks what clients see.

const keys = 3

// collection is the key whose effects are parts, which need their base.
const collection = 0

// upperKey goes to the heir of a doubling.
const upperKey = 2

type keySet uint8

const allKeys keySet = 1<<keys - 1

func (s keySet) has(k int) bool { return s>>k&1 != 0 }

// values has the value of each key; 0 is none.
type values [keys]int

// effect is what a run has done. It writes its value to some keys, and deletes those of them that are in deletes.
type effect struct {
	keys, deletes keySet
	value         int
	at            hlc.Timestamp
	saw           values
}

type record struct {
	Position
	value int
	at    hlc.Timestamp
}

func (e effect) record(k int, p Position) record {
	if e.deletes.has(k) {
		return record{p, 0, e.at}
	}
	return record{p, e.value, e.at}
}

type store struct {
	records [keys]record
	horizon hlc.Timestamp
}

// merge keeps the later record. Only a comparison gives an absent key one from before the horizon.
func (s *store) merge(k int, r record, isComparison bool) {
	isCollected := s.records[k] == record{} && r.at <= s.horizon && !isComparison
	if r.After(s.records[k].Position) && !isCollected {
		s.records[k] = r
	}
}

func (s *store) values() (v values) {
	for k, r := range s.records {
		v[k] = r.value
	}
	return v
}

// disk is all that outlasts a process. Its slices are never changed in place.
type disk struct {
	state     State
	applied   Index
	unapplied []Entry
	kept      []Entry // the last applied ones
	store
}

func (d *disk) last() Position {
	last := d.applied + Index(len(d.unapplied))
	return Position{d.state.Terms.at(last), last}
}

func (d *disk) write(w Write) {
	if w.State != nil {
		d.state = *w.State
	}
	switch {
	case w.Restart:
		d.applied, d.unapplied, d.kept = w.After, nil, nil
	case w.Cut && w.After >= d.applied:
		d.unapplied = d.unapplied[:w.After-d.applied]
	}
	if d.last().Index != w.After {
		fail("a write does not continue the log on the disk")
	}
	d.unapplied = slices.Concat(d.unapplied, w.Entries)
}

// process is what a crash loses.
type process struct {
	*Node
	edition uint64
	// peers has the process of each peer to which this one is connected.
	peers      map[ring.NodeID]uint64
	unfinished []Write
	committed  []Entry // for the applier
	observed   Index
	runs       []run
	proposed   []Position
	reads      []*read
	comparison *comparison
}

type machine struct {
	disk
	process
	w      *world
	id     ring.NodeID
	isDown bool
	ring   placement // the last one that it has adopted
	// unflushed has the flushed state of the disk, and all later ones. A power failure leaves any one of them.
	unflushed []disk
}

func (m *machine) name() string { return nameOf(m.id) }

func nameOf(id ring.NodeID) string { return string(rune('a' + id - 1)) }

func (m *machine) changed() { m.unflushed = append(m.unflushed, m.disk) }

// start begins a new process.
func (m *machine) start() {
	m.w.editions += 1000
	m.isDown, m.unflushed = false, []disk{m.disk}
	c := m.w.config
	c.Self, c.Edition = m.id, m.w.editions
	m.process = process{Node: New(c, m.ring.target(), m.disk.state, m.disk.applied, slices.Concat(m.kept, m.unapplied)), edition: c.Edition, peers: map[ring.NodeID]uint64{}}
}

// ready does what the node has for its host.
func (m *machine) ready() {
	m.observe()
	r := m.Ready()
	if r.Write.Number != 0 {
		m.w.trace(m, r.Write)
		m.write(r.Write)
		m.changed()
		m.unfinished = append(m.unfinished, r.Write)
	}
	for _, message := range r.Messages {
		m.w.send(m, packet{Message: message})
	}
	if m.committed = slices.Concat(m.committed, r.Committed); r.Diverged {
		m.w.diverged(m)
		m.records = [keys]record{}
	}
	if len(m.unfinished) > 0 && !slices.ContainsFunc(m.unfinished, func(w Write) bool { return w.Flush }) {
		m.finishWrites()
	}
}

func (m *machine) flush() {
	m.ready()
	m.unflushed = append(m.unflushed[:0], m.disk)
	m.finishWrites()
}

func (m *machine) finishWrites() {
	if count := len(m.unfinished); count > 0 {
		m.Stored(m.unfinished[count-1].Number)
		m.unfinished = nil
		m.ready()
	}
}

// observe tells the world of all that the node takes for decided. Clients may have their replies from then on.
func (m *machine) observe() {
	if m.Leader() == m.id {
		m.w.noteLeader(m)
	}
	if m.observed < m.log.base {
		m.w.checkDecided(m.log.position(m.log.base))
	}
	if i := slices.IndexFunc(m.log.memberships, func(m Membership) bool { return m.Partitions > 0 }); i >= 0 && m.log.memberships[i].Index <= m.commit {
		m.w.division = m.log.memberships[i].Index
	}
	for _, e := range m.log.entries(min(max(m.observed, m.log.base), m.commit), m.commit) {
		m.w.decide(e)
	}
	m.observed = m.commit
	m.proposed = slices.DeleteFunc(m.proposed, func(p Position) bool {
		outcome := m.Outcome(p)
		m.w.noteOutcome(m, p, outcome)
		return outcome != Pending
	})
}

// apply stores the next committed entry. It returns false if there is none, or if it waits for a base.
func (m *machine) apply() bool {
	if m.ready(); len(m.committed) == 0 {
		return false
	}
	e := m.committed[0]
	did := m.w.effectOf(e)
	if m.lacksBase(e) {
		canSkip := m.pullBase(e)
		if m.lacksBase(e) && !canSkip {
			m.w.tell(m, "waits for the base of entry %d", e.Index)
			return false
		}
		if m.lacksBase(e) {
			did.keys &^= 1 << collection
		}
	}
	for k := range keys {
		if did.keys.has(k) {
			m.merge(k, did.record(k, e.Position), false)
		}
	}
	if len(m.unapplied) == 0 || m.unapplied[0].Position != e.Position {
		fail("an applied entry is not that of the log")
	}
	m.committed, m.unapplied, m.disk.applied = m.committed[1:], m.unapplied[1:], e.Index
	m.kept = slices.Concat(m.kept[max(len(m.kept)-int(e.Index%3), 0):], []Entry{e})
	m.changed()
	return true
}

// reportApplied follows apply, perhaps after other steps.
func (m *machine) reportApplied() {
	if m.ready(); m.disk.applied > m.Node.applied {
		m.Applied(m.disk.applied)
		m.w.tell(m, "has applied %d", m.disk.applied)
		m.ready()
	}
}

func (m *machine) lacksBase(e Entry) bool {
	did, held := m.w.effectOf(e), m.records[collection]
	isPart := did.keys.has(collection) && !did.deletes.has(collection) && did.saw[collection] != 0
	return isPart && held.value != did.saw[collection] && e.After(held.Position) && did.at > m.horizon
}

func (m *machine) pullBase(e Entry) (canSkip bool) {
	for _, from := range m.w.reachedBy(m) {
		if m.lacksBase(e) && m.pull(from, collection, true) && m.lacksBase(e) {
			canSkip = canSkip || m.MaySkipPart(e.Index, from.Copy())
		}
	}
	return canSkip
}

// pull is one step of repair: it merges a record of another store.
func (m *machine) pull(from *machine, k int, isComparison bool) bool {
	if m.w.config.FlushesLazily {
		from.flush()
	}
	if !m.TakesRepair(from.Copy()) {
		return false
	}
	m.ready()
	m.merge(k, from.records[k], isComparison)
	m.changed()
	return true
}

// comparison takes one record at a time, while everything else goes on.
type comparison struct {
	Comparison
	done int
}

// compare takes one step of a comparison.
func (m *machine) compare() {
	c := m.comparison
	if c == nil {
		var copies []Copy
		for _, other := range m.w.reachedBy(m) {
			copies = append(copies, other.Copy())
		}
		if begun, ok := m.BeginComparison(copies); ok {
			m.comparison = &comparison{Comparison: begun}
		}
		return
	}
	if c.done < keys*len(c.Sources) {
		from := m.w.machine(c.Sources[c.done/keys].ID)
		if !m.w.reaches(m, from) || !m.pull(from, c.done%keys, true) {
			m.comparison = nil
		}
		c.done++
		return
	}
	var now []Copy
	for _, source := range c.Sources {
		if other := m.w.machine(source.ID); m.w.reaches(m, other) {
			now = append(now, other.Copy())
		}
	}
	if m.comparison = nil; len(now) == len(c.Sources) {
		m.EndComparison(c.Comparison, now)
		m.ready()
	}
}

// newest reads through the overlay, which has only the entries of this term. touched is the last unapplied entry on the keys.
func (m *machine) newest(s keySet) (v values, touched Index) {
	v = m.values()
	for _, e := range m.log.entries(m.Node.applied, m.log.last()) {
		did := m.w.effectOf(e)
		for k := range keys {
			if (did.keys & s).has(k) {
				touched = e.Index
			}
			if did.keys.has(k) && e.Term == m.Term() {
				v[k] = did.record(k, e.Position).value
			}
		}
	}
	return v, touched
}

// write is a write of a client, with all its attempts. Its value names it.
type write struct {
	term    vclock.Term // for which the attempt is meant
	since   Index       // the commit index that the sender knew before the first attempt
	isRetry bool
	effect
}

// run is a write that holds its keys, and has read them.
type run struct {
	Run
	effect
}

// begin runs a write up to its proposal.
func (m *machine) begin(wr write) {
	if slices.ContainsFunc(m.runs, func(r run) bool { return r.keys&wr.keys != 0 }) {
		return
	}
	if wr.keys&^m.ring.keys() != 0 {
		return
	}
	admitted, err := m.Admit(wr.term, m.ring.doublings)
	tail, areAll := m.Since(wr.since)
	earlier := slices.IndexFunc(tail, func(e Entry) bool { return wr.isRetry && m.w.effectOf(e).value == wr.value })
	switch {
	case err != nil:
		m.w.tell(m, "refuses write %d: %v", wr.value, err)
	case earlier >= 0:
		m.w.tell(m, "finds write %d at %s", wr.value, show(tail[earlier].Position))
	case wr.isRetry && !areAll:
		m.w.tell(m, "refuses write %d: the tail of the log does not reach back to the first attempt", wr.value)
	default:
		wr.at = m.w.tick()
		wr.saw, _ = m.newest(wr.keys)
		m.runs = append(m.runs, run{admitted, wr.effect})
	}
}

// propose ends the oldest run.
func (m *machine) propose() {
	if len(m.runs) == 0 {
		return
	}
	r := m.runs[0]
	m.runs, m.w.effects = m.runs[1:], append(m.w.effects, r.effect)
	if at, err := m.Propose(r.Run, r.at, strconv.AppendInt(nil, int64(len(m.w.effects)-1), 10)); err != nil {
		m.w.tell(m, "refuses write %d: %v", r.value, err)
	} else {
		m.proposed = append(m.proposed, at)
	}
}

type read struct {
	Read
	keys    keySet
	began   Index // the last entry of which any client had heard
	values  values
	touched Index
}

func (m *machine) beginRead(s keySet) {
	s &= m.ring.keys()
	begun, err := m.BeginRead(m.ring.doublings)
	if err != nil {
		m.w.tell(m, "refuses a read: %v", err)
		return
	}
	r := &read{Read: begun, keys: s, began: m.w.decided()}
	r.values, r.touched = m.newest(s)
	m.reads = append(m.reads[max(len(m.reads)-4, 0):], r)
}

// endReads answers the reads that need not wait any more.
func (m *machine) endReads() {
	m.observe()
	m.reads = slices.DeleteFunc(m.reads, func(r *read) bool {
		if !r.IsAtLeader {
			r.values = m.values()
			_, r.touched = m.newest(r.keys)
		}
		isDone, err := m.CheckRead(&r.Read, r.touched)
		if err != nil {
			m.w.tell(m, "gives up a read: %v", err)
		} else if isDone {
			m.w.tell(m, "reads %s", showValues(r.values, r.keys))
			if m.w.counts.reads++; r.keys.has(upperKey) && m.w.isDividedAt(r.began) {
				fail("a read misses the writes of the heir")
			}
			m.w.checkMoment(r.began, r.keys, r.values, "a read is stale, torn or undecided")
		}
		return isDone || err != nil
	})
}

// quorumRead is a read that asks the replicas of a ring one after the other.
type quorumRead struct {
	ring    placement
	key     int
	began   Index
	record  record
	vouched []ring.NodeID
}

// vouch answers the quorum read that is under way, or begins one.
func (m *machine) vouch(key int) {
	m.observe()
	r := m.w.quorumRead
	if r == nil {
		r = &quorumRead{ring: m.ring, key: key, began: m.w.decided(), record: m.records[key]}
	}
	_, touched := m.newest(1 << r.key)
	if isKept := r.ring.keys().has(r.key); !isKept || !m.Vouches(r.ring.epoch) || touched != 0 || m.records[r.key] != r.record {
		m.w.tell(m, "does not vouch")
		m.w.quorumRead = nil
		return
	}
	if m.w.quorumRead, r.vouched = r, append(without(r.vouched, m.id), m.id); 2*len(r.vouched) <= len(r.ring.replicas) {
		return
	}
	var v values
	v[r.key], m.w.quorumRead = r.record.value, nil
	m.w.tell(m, "completes a read of %s", showValues(v, 1<<r.key))
	if m.w.checkMoment(r.began, 1<<r.key, v, "a quorum read is stale"); r.key == upperKey && m.w.isDividedAt(r.began) {
		fail("a read misses the writes of the heir")
	}
}

// list reads all keys, as a backup of all that is acknowledged does.
func (m *machine) list() {
	if !m.HasAll(m.w.decided()) {
		m.w.tell(m, "cannot list all acknowledged writes")
		return
	}
	m.w.tell(m, "lists %s", showValues(m.values(), allKeys))
	m.w.checkMoment(m.w.decided(), allKeys, m.values(), "a list misses an acknowledged write")
}

// checkStore demands that a store without a hole is the state at its applied index.
func (m *machine) checkStore() {
	if m.disk.state.Hole == 0 && m.Node.state.Hole == 0 && !m.w.matches(m.disk.applied, allKeys, m.values()) {
		fail(fmt.Sprintf("the store of %s has no hole, and is not the state at its applied index", m.name()))
	}
	if heir, isDue := m.Bequeath(1); isDue && heir.Hole == 0 && !m.w.hasForked {
		if m.observe(); m.w.division == 0 || !m.w.matches(m.w.division, 1<<upperKey, m.values()) {
			fail(fmt.Sprintf("the heir of %s has no hole, and lacks a write", m.name()))
		}
	}
}
