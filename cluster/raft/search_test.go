package raft

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"kvstore/cluster/ring"
	"kvstore/tests/need"
)

var (
	seeds    = flag.Uint64("seeds", 150, "how many seeds TestSearchLonger runs for each setup")
	fromSeed = flag.Uint64("seed", 0, "the first seed")
)

// setup is a kind of cluster.
type setup struct {
	// With spare machines, the replicas move.
	replicas, spares int
	isLazy, doubles  bool
	// forks lets any number of replicas lose their disks unnoticed. No history holds then, but no replica may panic.
	forks bool
}

func (s setup) String() string {
	return fmt.Sprintf("%d replicas, %d spares, lazy %v, doubles %v, forks %v", s.replicas, s.spares, s.isLazy, s.doubles, s.forks)
}

// search is one seeded run: a storm of faults, then the death of a minority, then its return.
type search struct {
	*world
	*rand.Rand
	moves, doubles bool
	// late has packets that wait for long, perhaps for several terms.
	late      []packet
	lateOneIn int
	writes    []write // that may be retried
	count     int
	// faults are those of this seed. One in sudden rare messages is followed by one; 0 means none.
	faults []fault
	sudden int
}

// step is something that a machine does.
type step int

const (
	flushes step = iota
	applies
	reportsApplied
	compares
	ticks
	connects
	getsLate
	proposes
	followsRing
	// The steps up to here only finish work.
	repairs
	submits
	retries
	reads
	vouches
	lists
	trims
	proposesHorizon
	collects
	plansMove
	steps
)

func TestSearch(t *testing.T) { searchAll(t, 8) }

func TestSearchLonger(t *testing.T) {
	need.Long(t)
	for s, sum := range searchAll(t, *seeds) {
		t.Logf("%v: %+v", s, sum)
		rare := max(sum.collections, sum.departures) // a setup has only one of these
		if s.replicas >= 3 && !s.forks && min(sum.entries, sum.reads, sum.jumps, sum.elections, sum.replaced, rare) == 0 {
			t.Errorf("with %v the search misses a kind of event", s)
		}
	}
}

// searchAll runs some seeds with each setup, and returns what has happened in them.
func searchAll(t *testing.T, seeds uint64) map[setup]counts {
	sums := map[setup]counts{}
	for _, s := range []setup{
		{replicas: 3}, {replicas: 3, isLazy: true}, {replicas: 3, forks: true}, {replicas: 5}, {replicas: 5, isLazy: true},
		{replicas: 1}, {replicas: 2}, {replicas: 4},
		{replicas: 3, spares: 2}, {replicas: 3, spares: 2, isLazy: true}, {replicas: 3, spares: 2, forks: true},
		{replicas: 1, spares: 3}, {replicas: 5, spares: 2},
		{replicas: 3, doubles: true}, {replicas: 3, doubles: true, isLazy: true}, {replicas: 3, spares: 2, doubles: true},
	} {
		for seed := *fromSeed; seed < *fromSeed+seeds; seed++ {
			c, what := runSearch(s, Testing{}, seed)
			if what != "" {
				t.Errorf("%v, -seed=%d: %s", s, seed, what)
			}
			sum := sums[s]
			sums[s] = counts{
				sum.entries + c.entries, sum.reads + c.reads, sum.jumps + c.jumps, sum.elections + c.elections,
				sum.replaced + c.replaced, sum.collections + c.collections, sum.departures + c.departures,
			}
		}
	}
	return sums
}

// runSearch returns what has failed, or "".
func runSearch(s setup, switches Testing, seed uint64) (counts, string) {
	r := rand.New(rand.NewPCG(seed, uint64(s.replicas)))
	size := int64(1 + r.IntN(2)*r.IntN(8)*entryOverhead)
	c := Config{FlushesLazily: s.isLazy, MessageSize: size, Window: size << r.IntN(6), Testing: switches}
	run := &search{world: newWorld(s.replicas, s.spares, c), Rand: r, moves: s.spares > 0, doubles: s.doubles, lateOneIn: 8 << r.IntN(4)}
	what := caught(func() {
		run.hasForked = s.forks
		if run.storm(); s.forks {
			return
		}
		if run.moves {
			run.endMoves()
		}
		run.recover()
	})
	return run.counts, what
}

func (s *search) anyMachine() *machine { return s.machines[s.IntN(len(s.machines))] }

func (s *search) anyKeys() keySet { return keySet(1 + s.IntN(int(allKeys))) }

// fewKeys returns a smaller set than anyKeys, which may be empty.
func (s *search) fewKeys() keySet {
	some := s.anyKeys()
	return some & s.anyKeys()
}

// storm has phases that each begin with a fault. In a phase each machine leaves out some kinds of steps, so that flushes,
// comparisons and the like stand still for long. Each seed has its own favourite faults and omissions.
func (s *search) storm() {
	s.faults, s.sudden = []fault{heals, isolates}, s.IntN(3)*8
	for f := range allFaults {
		s.faults = append(s.faults, slices.Repeat([]fault{f}, s.IntN(2)*s.IntN(4))...)
	}
	var omitted [steps]float64
	for i := range omitted {
		omitted[i] = []float64{0.05, 0.1, 0.4, 0.8}[s.IntN(4)]
	}
	for _, needed := range []step{flushes, applies, reportsApplied, ticks, connects, proposes, submits, followsRing} {
		omitted[needed] /= 2
	}
	omitted[repairs] = max(omitted[repairs], float64(s.IntN(2)))
	for range 2 + s.IntN(30) {
		s.strike(s.anyMachine(), s.faults[s.IntN(len(s.faults))])
		type task struct {
			*machine
			step
		}
		var tasks []task
		for _, m := range s.machines {
			for what, chance := range omitted {
				if s.Float64() >= chance {
					tasks = append(tasks, task{m, step(what)})
				}
			}
		}
		for i := range min(len(tasks), 1) * (2 * len(s.machines) << s.IntN(8)) {
			if i%(32*len(s.machines)) == 0 {
				s.elect(s.anyMachine())
			}
			next := tasks[s.IntN(len(tasks))]
			s.work(next.machine, next.step)
		}
	}
}

type fault int

const (
	heals fault = iota
	campaigns
	resigns
	restarts
	staysDown
	isolates
	cutsLinks
	blacksOut
	losesDisk
	getsDamaged
	allFaults
)

func (s *search) strike(m *machine, f fault) {
	kept := func(m *machine) int { return s.IntN(len(m.unflushed)) * s.IntN(2) }
	switch {
	case f == heals:
		s.heal()
	case m.isDead(), f == blacksOut && s.moves && s.config.FlushesLazily: // a former partner could have the latest log
	case f == campaigns && !m.isDown && m.mayCampaign():
		m.Campaign()
	case f == resigns && !m.isDown:
		m.Resign()
	case f == restarts, f == staysDown:
		if f == staysDown {
			s.heal()
		}
		if s.kill(m); s.IntN(2) == 0 && (!s.config.FlushesLazily || s.mayLose(m)) {
			s.cutPower(m, kept(m))
		}
		if f == restarts {
			m.start()
		}
	case f == isolates, f == cutsLinks:
		s.heal()
		for _, a := range s.machines {
			for _, b := range s.machines {
				if a.id < b.id && (f == isolates && (a == m || b == m) || f == cutsLinks && s.IntN(5) < 2) {
					s.cut(a, b)
				}
			}
		}
	case f == blacksOut:
		s.blackOut(kept)
		s.writes, s.late = nil, nil
		s.heal()
	case f == losesDisk && s.hasForked:
		s.wipe(m)
		m.disk.state.Standing = Votes
		m.start()
	case s.config.FlushesLazily || !s.mayLose(m): // there a blackout would be a second loss
	case f == losesDisk:
		s.wipe(m)
		m.start()
	case f == getsDamaged && !m.isDown:
		s.damage(m, s.IntN(keys))
	}
}

// mayLose reports whether a majority of voters remains without a machine.
func (s *search) mayLose(lost ...*machine) bool {
	return !slices.ContainsFunc(s.quorums(), func(ids []ring.NodeID) bool {
		voters := 0
		for _, id := range ids {
			m := s.machine(id)
			if !slices.Contains(lost, m) && !m.isDead() && min(m.unflushed[0].state.Standing, m.Node.state.Standing) == Votes {
				voters++
			}
		}
		return 2*voters <= len(ids)
	})
}

func (s *search) heal(except ...*machine) {
	clear(s.isCut)
	for _, m := range s.machines {
		if m.isDown && !m.isDead() && !slices.Contains(except, m) {
			m.start()
		}
	}
}

// elect lets a machine campaign if it reaches no leader.
func (s *search) elect(m *machine) {
	isLeader := func(l *machine) bool {
		return l.Leader() == l.id && l.Term() >= m.Term() && s.reaches(m, l) && !l.NeedsNewTerm()
	}
	if !m.isDown && m.mayCampaign() && !slices.ContainsFunc(s.machines, isLeader) {
		m.Campaign()
	}
}

// work is one step of a machine, with the messages that follow from it.
func (s *search) work(m *machine, what step) {
	if m.isDown {
		return
	}
	s.take(m, what)
	if s.IntN(4) > 0 { // otherwise the turn goes on
		m.ready()
	}
	for len(s.packets) > 0 {
		p := s.takeAny(&s.packets)
		switch draw := s.IntN(s.lateOneIn); {
		case draw == 0, p.write != nil && draw%4 == 1:
			s.late = append(s.late[max(len(s.late)-16, 0):], p)
			if s.IntN(4) > 0 { // otherwise it arrives twice
				continue
			}
		case draw == 1:
			continue
		}
		if p.write == nil || !slices.Contains(s.lateWrites(), p.write) {
			s.arrive(p)
		}
	}
	if m.isDown {
		return
	}
	if m.checkStore(); s.IntN(2) == 0 {
		m.endReads()
	}
}

// lateWrites returns the forwarded writes among the late packets. A connection repeats no write.
func (s *search) lateWrites() (writes []*write) {
	for _, p := range s.late {
		writes = append(writes, p.write)
	}
	return writes
}

func (s *search) arrive(p packet) {
	to := s.machine(p.To)
	if s.deliver(p); !to.isDown && s.IntN(8) > 0 {
		to.ready()
	}
	// A fault does most harm just after a rare message.
	if isRare := p.Type == MsgVote || p.Type == MsgVoteReply || p.IsJump; isRare && s.sudden > 0 && s.IntN(s.sudden) == 0 {
		s.strike(s.machine([]ring.NodeID{p.From, p.To}[s.IntN(2)]), s.faults[s.IntN(len(s.faults))])
	}
}

func (s *search) takeAny(packets *[]packet) packet {
	i := s.IntN(len(*packets)) * s.IntN(2)
	p := (*packets)[i]
	*packets = slices.Delete(*packets, i, i+1)
	return p
}

func (s *search) take(m *machine, what step) {
	switch peer := s.anyMachine(); {
	case what == flushes:
		m.flush()
	case what == applies:
		for m.apply() && s.IntN(8) > 0 {
		}
		if s.IntN(4) > 0 {
			m.reportApplied()
		}
	case what == reportsApplied:
		m.reportApplied()
	case what == compares && m.target.Has(m.id):
		for range 1 + s.IntN(3) {
			m.compare()
		}
	case what == ticks:
		m.Tick()
	case what == connects:
		for _, other := range s.reachedBy(m) {
			s.connect(m, other)
		}
	case what == getsLate && len(s.late) > 0:
		s.arrive(s.takeAny(&s.late))
	case what == proposes:
		m.propose()
	case what == followsRing:
		if m.adopt(); !m.mayCampaign() && s.IntN(16) == 0 {
			m.Resign()
		}
		m.leave()
		s.continueMove()
	case what == plansMove && s.doubles && s.IntN(64) == 0:
		s.double()
	case what == plansMove && s.moves && s.IntN(4) == 0:
		s.planMove(m)
	case what == repairs && peer != m && s.reaches(m, peer) && m.target.Has(m.id):
		m.pull(peer, s.IntN(keys), false)
	case what == submits, what == retries:
		s.submit(m, what == retries)
	case what == reads:
		m.beginRead(s.anyKeys())
	case what == vouches:
		m.vouch(s.IntN(keys))
	case what == lists:
		m.list()
	case what == trims:
		m.Trim(int64(s.IntN(2) * s.IntN(4) * entryOverhead))
	case what == proposesHorizon && s.IntN(4) == 0:
		_, _ = m.ProposeHorizon(s.tick(), nil) // most machines do not lead
	case what == collects && !s.moves:
		s.collect()
	}
}

// submit sends a new write to the leader that a machine knows, or repeats an earlier one for a later term.
func (s *search) submit(from *machine, isRetry bool) {
	s.count++
	wr := write{since: from.Commit(), effect: effect{keys: s.fewKeys() | 1<<s.IntN(keys), deletes: s.fewKeys(), value: s.count}}
	wr.keys = max(wr.keys&from.ring.keys(), 1)
	if isRetry && len(s.writes) > 0 {
		i := max(len(s.writes)-1-s.IntN(4), 0)
		if late := slices.DeleteFunc(s.lateWrites(), func(w *write) bool { return w == nil }); len(late) > 0 && s.IntN(2) == 0 {
			value := late[s.IntN(len(late))].value
			i = max(slices.IndexFunc(s.writes, func(w write) bool { return w.value == value }), 0)
		}
		if wr = s.writes[i]; wr.term >= from.Term() || from.Leader() == 0 {
			return
		}
		wr.isRetry, s.writes = true, slices.Delete(s.writes, i, i+1)
	}
	if from.Leader() == 0 {
		return
	}
	wr.term = from.Term()
	s.writes = append(s.writes, wr)
	if from.Leader() != from.id {
		s.send(from, packet{Message: Message{To: from.Leader()}, write: &wr})
	} else if from.begin(wr); s.IntN(4) > 0 {
		from.propose()
	}
}

// recover demands that a majority of voters serves by itself, and that all replicas end equal.
func (s *search) recover() {
	s.sudden = 0
	var dead []*machine
	for range len(s.machines) {
		if m := s.anyMachine(); s.mayLose(append(dead, m)...) {
			dead = append(dead, m)
			s.kill(m)
		}
	}
	s.heal(dead...)
	began := s.count
	isWritten := func() bool { return s.decided() > 0 && s.effectOf(s.history[s.decided()-1]).value > began }
	if !s.settle(true, isWritten) {
		fail("a majority of voters does not serve" + s.show())
	}
	s.heal()
	lags := func(m *machine) bool {
		isReplica := m.target.Has(m.id) && !m.isDead()
		return isReplica && (!m.Copy().has(s.decided()) || m.Copy().Standing != Votes || m.log.last() != s.decided())
	}
	if !s.settle(false, func() bool { return !slices.ContainsFunc(s.machines, lags) }) {
		fail("the replicas do not catch up" + s.show())
	}
	for _, m := range s.machines {
		if !m.isDead() {
			m.ready()
			m.checkStore()
		}
	}
}

// settle runs without faults until something holds.
func (s *search) settle(mayWrite bool, holds func() bool) bool {
	s.lateOneIn = 1000
	for i := range 20_000 * len(s.machines) {
		m, what := s.anyMachine(), step(s.IntN(int(repairs)))
		if i%(100*len(s.machines)) == 0 {
			s.elect(m)
		} else if i%50 == 0 && mayWrite {
			what = submits
		}
		if s.work(m, what); holds() {
			return true
		}
	}
	return false
}
