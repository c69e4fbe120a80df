package reread

import (
	"encoding/binary"
	"math/bits"
	"slices"
	"sync"
	"time"

	"kvstore/cluster/coordinator/deadline"
	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/internal/codec"
	"kvstore/cluster/liveness"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/storage/invariant"
	"kvstore/storage/recycle"
)

// leastHedge is the least time before further replicas are asked.
const leastHedge = 20 * time.Millisecond

// awayStep is a step on a key of which this node has no copy.
type awayStep struct {
	*op.Step
	key       int // the index in the run
	pos       int // of the replica that was asked first
	hasResult bool
}

// entry is a part of a question.
type entry struct {
	key  int       // the index in the run
	step *awayStep // nil if only the version is asked for
}

// round asks replicas about the keys of a run that are not confirmed. It owns the run until it calls roundEnded.
type round struct {
	r *run

	mu        sync.Mutex // guards the rest
	id        uint64     // 0 once the round is over
	steps     []awayStep
	questions []*question // the elements behind the length are reused
	sent      int         // of questions
	began     time.Time
	isHedged  bool
	isSteady  bool         // so far; see moment.go
	step      []byte       // for add
	msg       wire.Message // here, because it would escape to the heap
}

// question is one message of a round.
type question struct {
	to         *quorum.Peer
	body       []byte
	about      []entry
	moment     replica.Moment // if hasMoment
	hasMoment  bool
	isVital    bool // no other replica can answer in its place
	isAnswered bool
}

func (d *round) begin(steps []awayStep) {
	invariant.Check(d.id == 0, "reread: a run has two rounds at a time")
	d.steps, d.questions, d.sent, d.isHedged = steps, d.questions[:0], 0, false
	d.began = time.Now()
	d.isSteady = d.r.gainsByMoments()
	r, ok := d.r, d.plan()
	if !ok || len(d.questions) == 0 {
		r.roundEnded(ok)
		return
	}
	size, wait := 0, leastHedge
	for _, q := range d.questions {
		size, wait = size+len(q.body), max(wait, q.to.HedgeDelay())
	}
	d.mu.Lock()
	if d.id, ok = r.c.node.Waiters.Add(d, size); !ok {
		d.id = 0
		d.mu.Unlock()
		r.roundEnded(false)
		return
	}
	d.unlock(!r.c.node.Timers.Set(d.id, inflight.WakeHedge, wait+d.workTime()) || !d.send())
}

// workTime returns how long a replica may need for the keys of the round.
func (d *round) workTime() time.Duration {
	return time.Duration(len(d.r.keys)-d.r.confirmed) * deadline.TimePerKey
}

// plan makes the questions, and reads the local copies. It returns false if the round cannot succeed.
func (d *round) plan() bool {
	r := d.r
	reader := r.c.readerFor(r.query)
	defer reader.release()
	for i := r.confirmed; i < len(r.keys); i++ {
		r.keys[i].asked = r.keys[i].agree
	}
	for i := range d.steps {
		s := &d.steps[i]
		if s.pos = d.firstToAsk(&r.keys[s.key]); s.pos < 0 || s.pos == int(r.v.Local[d.partitionOf(&r.keys[s.key])]) {
			return false
		}
		d.add(entry{s.key, s}, s.pos).isVital = d.needsPrimary()
	}
	for i := r.confirmed; i < len(r.keys); i++ {
		k := &r.keys[i]
		if here := reader.position(k.Token); here >= 0 && k.agree>>uint(here)&1 == 0 {
			if version, err := reader.load(k.Key, false); err != nil || !k.takes(here, version) {
				return false
			}
			k.asked |= k.agree
		}
		if !d.addQuorum(i) {
			return false
		}
	}
	return true
}

func (d *round) partitionOf(k *key) ring.Partition { return d.r.v.Ring.PartitionOf(k.Token) }

// needsPrimary reports whether only the soft primary of a key knows of all transactions that are partly stored.
func (d *round) needsPrimary() bool { return !d.r.inOneBatch && d.r.level != linearizable }

// firstToAsk returns the position of the replica that knows most about a key, or -1. For keys of one batch any
// replica of the quorum will do, and for others it is the soft primary.
func (d *round) firstToAsk(k *key) int {
	if d.r.inOneBatch {
		t, prompt := d.tallyOf(k)
		from := t.Groups[0].Members &^ t.Bad
		return quorum.First(from, prompt&from)
	}
	r, p := d.r, d.partitionOf(k)
	usable, prompt, unknown := r.v.SurveyAt(p, r.levels.W)
	primary, _ := r.c.node.SoftPrimary(r.v, p, r.levels, usable, prompt&usable, unknown, 0)
	if primary >= r.v.Placements[p].N {
		return -1
	}
	return primary
}

// tallyOf returns the tally of a key. Replicas that cannot be asked are bad, and prompt has the best of the others.
func (d *round) tallyOf(k *key) (t quorum.Tally, prompt uint64) {
	v, p := d.r.v, d.partitionOf(k)
	usable, prompt, _ := v.SurveyAt(p, d.r.levels.W)
	if here := v.Local[p]; here >= 0 {
		usable &^= 1 << uint(here) // it has answered if it can
	}
	t.SetGroups(d.r.levels.W, &v.Placements[p])
	t.OK, t.Bad = k.agree, ^(usable | k.agree)
	return t, prompt
}

// addQuorum asks as many replicas about a key as the level needs.
func (d *round) addQuorum(i int) bool {
	k := &d.r.keys[i]
	t, prompt := d.tallyOf(k)
	if t.Hopeless() {
		return false
	}
	if !d.r.inOneBatch {
		primary := d.firstToAsk(k)
		if primary < 0 || t.Bad>>uint(primary)&1 != 0 {
			return false
		}
		if k.asked>>uint(primary)&1 == 0 {
			d.add(entry{key: i}, primary).isVital = d.needsPrimary()
		}
	}
	for _, from := t.Missing(k.asked); from != 0; _, from = t.Missing(k.asked) {
		d.add(entry{key: i}, quorum.First(from, prompt&from))
	}
	return true
}

// add adds an entry to the unsent question for the replica at a position.
func (d *round) add(s entry, pos int) *question {
	r, k := d.r, &d.r.keys[s.key]
	to := r.v.PeerAt(d.partitionOf(k), pos)
	at := slices.IndexFunc(d.questions[d.sent:], func(q *question) bool { return q.to == to })
	if at < 0 {
		at = len(d.questions) - d.sent
		q := inflight.AppendReused(&d.questions)
		*q = question{to: to, body: binary.AppendUvarint(append(q.body[:0], byte(r.level)), uint64(r.now)), about: q.about[:0]}
		if r.inOneBatch {
			q.body[0] |= oneMoment
		}
		if q.moment, q.hasMoment = d.momentOf(to); q.hasMoment {
			q.body[0] |= sinceMoment
			q.body = binary.LittleEndian.AppendUint64(q.body, uint64(q.moment))
		}
	}
	if d.step = d.step[:0]; s.step != nil {
		d.step = message.AppendStep(d.step, s.step.Step)
	}
	q := d.questions[d.sent+at]
	q.body, q.about, k.asked = message.AppendEntry(q.body, 0, k.Key, d.step), append(q.about, s), k.asked|1<<uint(pos)
	return q
}

// send sends the new questions. It returns false if a vital one cannot leave. The caller holds mu.
func (d *round) send() bool {
	for ; d.sent < len(d.questions); d.sent++ {
		q := d.questions[d.sent]
		d.msg = wire.Message{Kind: wire.Branch, Method: Method, ID: d.id, Digest: uint64(d.sent), Body: q.body}
		if d.r.c.node.Send(q.to.ID, d.r.v, &d.msg) != nil && q.isVital {
			return false
		}
	}
	return true
}

// hedge asks all other replicas about the keys that lack answers. It returns false if the round cannot succeed. The
// caller holds mu.
func (d *round) hedge() bool {
	if !d.isHedged && !d.needsPrimary() {
		d.hedgeSteps()
	}
	d.isHedged = true
	for i := d.r.confirmed; i < len(d.r.keys); i++ {
		k := &d.r.keys[i]
		t, _ := d.tallyOf(k)
		if t.Hopeless() {
			return false
		}
		_, from := t.Missing(k.agree)
		for set := from &^ k.asked; set != 0; set &= set - 1 {
			d.add(entry{key: i}, bits.TrailingZeros64(set))
		}
	}
	return d.send()
}

// hedgeSteps sends the steps without a result to all replicas of the quorum. The caller holds mu.
func (d *round) hedgeSteps() {
	for i := range d.steps {
		s := &d.steps[i]
		k := &d.r.keys[s.key]
		t, _ := d.tallyOf(k)
		others := t.Groups[0].Members &^ t.Bad &^ (1 << uint(s.pos))
		for set := others; set != 0 && !s.hasResult; set &= set - 1 {
			d.add(entry{s.key, s}, bits.TrailingZeros64(set))
		}
	}
}

// isMet reports whether enough replicas have answered. The caller holds mu.
func (d *round) isMet() bool {
	if slices.ContainsFunc(d.questions, func(q *question) bool { return !q.isAnswered && (q.isVital || !d.isHedged) }) {
		return false
	}
	for i := d.r.confirmed; d.isHedged && i < len(d.r.keys); i++ {
		if t, _ := d.tallyOf(&d.r.keys[i]); !t.Met() {
			return false
		}
	}
	return !slices.ContainsFunc(d.steps, func(s awayStep) bool { return !s.hasResult })
}

// lock locks the round if it still waits under an id.
func (d *round) lock(id uint64) bool {
	if d.mu.Lock(); d.id != id {
		d.mu.Unlock()
		return false
	}
	return true
}

// unlock unlocks the round, and ends it if its outcome is known.
func (d *round) unlock(failed bool) {
	isOver := failed || d.isMet()
	if isOver {
		d.r.c.node.Waiters.Remove(d.id)
		d.id = 0
	}
	if d.mu.Unlock(); isOver {
		d.r.roundEnded(!failed)
	}
}

// Receive implements inflight.Waiter.
func (d *round) Receive(id uint64, from ring.NodeID, m *wire.Message) {
	if !d.lock(id) {
		return
	}
	agrees := m.Status == wire.OK && m.Epoch == d.r.v.Epoch && d.take(from, codec.NewReader(m.Body))
	if !agrees {
		d.r.noteBusy()
	}
	node, took := d.r.c.node, max(time.Since(d.began)-d.workTime(), 0)
	isTimed := !d.isHedged // the questions of a hedge have left later
	if d.unlock(!agrees); isTimed {
		node.Options.Answered(from, took) // for HedgeDelay
	}
}

// take takes an answer, and reports whether it agrees with all others. The caller holds mu.
func (d *round) take(from ring.NodeID, body codec.Reader) bool {
	number := body.Uvarint()
	if number >= uint64(d.sent) || d.questions[number].to.ID != from {
		return false
	}
	q := d.questions[number]
	if q.isAnswered {
		return true
	}
	q.isAnswered = true
	for _, s := range q.about {
		k := &d.r.keys[s.key]
		if !k.takes(d.r.v.ReplicaPosition(d.partitionOf(k), from), body.LittleUint64()) {
			return false
		}
		if s.step == nil {
			continue
		}
		if finding, out := body.Uvarint(), body.Bytes(); !s.step.hasResult {
			s.step.SetFinding(finding)
			s.step.Out, s.step.hasResult = recycle.Append(s.step.Out, out), true
		}
	}
	if q.hasMoment {
		d.r.c.moments.of(d.r.v, from).Store(body.LittleUint64())
	}
	d.isSteady = d.isSteady && q.hasMoment && body.Byte() == 1
	return !body.Failed()
}

// Lost implements inflight.Waiter.
func (d *round) Lost(id uint64, node ring.NodeID) {
	if !d.lock(id) {
		return
	}
	isLost := func(q *question) bool { return q.to.ID == node && !q.isAnswered }
	isFatal := slices.ContainsFunc(d.questions, func(q *question) bool { return isLost(q) && q.isVital })
	d.unlock(isFatal || slices.ContainsFunc(d.questions, isLost) && !d.hedge())
}

// awaitsSeveral reports whether more than one question has no answer. The caller holds mu.
func (d *round) awaitsSeveral() bool {
	isOpen := func(q *question) bool { return !q.isAnswered }
	first := slices.IndexFunc(d.questions, isOpen)
	return slices.ContainsFunc(d.questions[first+1:], isOpen)
}

// Wake implements inflight.Waiter. Besides its deadline, a new ring and Close end the round.
func (d *round) Wake(id uint64, why inflight.Reason) {
	if !d.lock(id) {
		return
	}
	// If several replicas are late, the cause is probably load, and a hedge would add to it.
	if why == inflight.WakeHedge && d.awaitsSeveral() && time.Since(d.began) < liveness.PingEvery {
		d.unlock(!d.r.c.node.Timers.Set(id, inflight.WakeHedge, leastHedge))
		return
	}
	const busy = 4 // how much slower a loaded replica may be
	patience := liveness.QuietAfter + busy*d.workTime() + d.r.v.RoundTripAt(d.r.levels.W)
	goesOn := why == inflight.WakeHedge && (d.r.c.reads.IsOverloaded() || d.hedge())
	node, overdue := d.r.c.node, d.vitalOverdue()
	d.unlock(!goesOn || !node.Timers.Set(id, inflight.WakeDeadline, patience))
	for _, to := range overdue {
		node.NoteOverdue(to)
	}
}

// vitalOverdue returns the nodes without whose answers the round fails, once it is time to ping them. The caller holds mu.
func (d *round) vitalOverdue() (nodes []ring.NodeID) {
	for _, q := range d.questions {
		if q.isVital && !q.isAnswered {
			nodes = append(nodes, q.to.ID)
		}
	}
	return nodes
}
