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
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// leastHedge is the least time before further replicas are asked.
const leastHedge = 20 * time.Millisecond

// stepOnKey is a step, and the index of its key in the run.
type stepOnKey struct {
	step *op.Step // nil if only the version is asked for
	key  int
}

// round asks replicas about the keys of a run that are not confirmed. It owns the run until it calls then.
type round struct {
	r    *run
	then func(ok bool)

	mu        sync.Mutex // guards the rest
	id        uint64     // 0 once the round is over
	questions []*question
	sent      int // of questions
	isHedged  bool
}

// question is one message of a round.
type question struct {
	to         *quorum.Peer
	body       []byte
	about      []stepOnKey
	isVital    bool // no other replica can answer in its place
	isAnswered bool
}

// askAndWait is ask for a run on a goroutine.
func (r *run) askAndWait(steps []stepOnKey) (err error) {
	r.ask(steps, func(ok bool) {
		if !ok {
			err = errNeedsClaims
		}
	})
	return err
}

// ask has a quorum confirm each key that is not confirmed yet, and runs steps at the soft primaries of their keys.
// If the run may block, ask returns after then.
func (r *run) ask(steps []stepOnKey, then func(ok bool)) {
	d := &round{r: r, then: then}
	if !r.mayBlock {
		d.begin(steps)
		return
	}
	outcome := make(chan bool, 1)
	d.then = func(ok bool) { outcome <- ok }
	d.begin(steps)
	r.c.node.Options.EndTurn()
	then(<-outcome)
}

func (d *round) begin(steps []stepOnKey) {
	r, ok := d.r, d.plan(steps)
	if !ok || len(d.questions) == 0 {
		d.end(ok)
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
		d.end(false)
		return
	}
	d.unlock(!r.c.node.Timers.Set(d.id, inflight.WakeHedge, wait+d.workTime()) || !d.send())
}

// workTime returns how long a replica may need for the keys of the round.
func (d *round) workTime() time.Duration {
	return time.Duration(len(d.r.keys)-d.r.confirmed) * deadline.TimePerKey
}

// plan makes the questions, and reads the local copies. It returns false if the round cannot succeed.
func (d *round) plan(steps []stepOnKey) bool {
	r := d.r
	reader := r.c.readerFor(r.query)
	defer reader.release()
	for i := r.confirmed; i < len(r.keys); i++ {
		r.keys[i].asked = r.keys[i].agree
	}
	for _, s := range steps {
		primary := d.primaryOf(&r.keys[s.key])
		if primary < 0 || primary == int(r.v.Local[d.partitionOf(&r.keys[s.key])]) {
			return false
		}
		d.add(s, primary).isVital = true
	}
	for i := r.confirmed; i < len(r.keys); i++ {
		k := &r.keys[i]
		if here := reader.position(k.Token); here >= 0 && k.agree>>uint(here)&1 == 0 {
			if version, err := reader.load(k.Key); err != nil || !k.takes(here, version) {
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

// primaryOf returns the position of a key's soft primary, or -1 unless that is a replica.
func (d *round) primaryOf(k *key) int {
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

// addQuorum asks the soft primary about a key, and as many others as the level needs.
func (d *round) addQuorum(i int) bool {
	k := &d.r.keys[i]
	t, prompt := d.tallyOf(k)
	primary := d.primaryOf(k)
	if primary < 0 || t.Hopeless() || t.Bad>>uint(primary)&1 != 0 {
		return false
	}
	if k.asked>>uint(primary)&1 == 0 {
		q := d.add(stepOnKey{key: i}, primary)
		q.isVital = q.isVital || d.r.level != linearizable
	}
	for _, from := t.Missing(k.asked); from != 0; _, from = t.Missing(k.asked) {
		d.add(stepOnKey{key: i}, quorum.First(from, prompt&from))
	}
	return true
}

// add adds an entry to the unsent question for the replica at a position.
func (d *round) add(s stepOnKey, pos int) *question {
	r, k := d.r, &d.r.keys[s.key]
	to := r.v.PeerAt(d.partitionOf(k), pos)
	at := slices.IndexFunc(d.questions[d.sent:], func(q *question) bool { return q.to == to })
	if at < 0 {
		keys := len(r.keys) - r.confirmed
		q := &question{to: to, body: append(make([]byte, 0, 16+16*keys), byte(r.level)), about: make([]stepOnKey, 0, keys)}
		q.body = binary.AppendUvarint(q.body, uint64(r.now))
		at, d.questions = len(d.questions)-d.sent, append(d.questions, q)
	}
	var step []byte
	if s.step != nil {
		step = message.AppendStep(nil, s.step)
	}
	q := d.questions[d.sent+at]
	q.body, q.about, k.asked = message.AppendEntry(q.body, 0, k.Key, step), append(q.about, s), k.asked|1<<uint(pos)
	return q
}

// send sends the new questions. It returns false if a vital one cannot leave. The caller holds mu.
func (d *round) send() bool {
	for ; d.sent < len(d.questions); d.sent++ {
		q := d.questions[d.sent]
		m := &wire.Message{Kind: wire.Branch, Method: Method, ID: d.id, Digest: uint64(d.sent), Body: q.body}
		if d.r.c.node.Send(q.to.ID, d.r.v, m) != nil && q.isVital {
			return false
		}
	}
	return true
}

// hedge asks all other replicas about the keys that lack answers. It returns false if the round cannot succeed. The
// caller holds mu.
func (d *round) hedge() bool {
	d.isHedged = true
	for i := d.r.confirmed; i < len(d.r.keys); i++ {
		k := &d.r.keys[i]
		t, _ := d.tallyOf(k)
		if t.Hopeless() {
			return false
		}
		_, from := t.Missing(k.agree)
		for set := from &^ k.asked; set != 0; set &= set - 1 {
			d.add(stepOnKey{key: i}, bits.TrailingZeros64(set))
		}
	}
	return d.send()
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
	return true
}

// lock locks the round if it still waits.
func (d *round) lock() bool {
	if d.mu.Lock(); d.id == 0 {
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
		d.end(!failed)
	}
}

func (d *round) end(ok bool) {
	d.r.confirmed = len(d.r.keys)
	d.then(ok)
}

// Receive implements inflight.Waiter.
func (d *round) Receive(_ uint64, from ring.NodeID, m *wire.Message) {
	if d.lock() {
		d.unlock(m.Status != wire.OK || m.Epoch != d.r.v.Epoch || !d.take(from, codec.NewReader(m.Body)))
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
		if s.step != nil {
			s.step.SetFinding(body.Uvarint())
			s.step.Out = append(s.step.Out, body.Bytes()...)
		}
	}
	return !body.Failed()
}

// Lost implements inflight.Waiter.
func (d *round) Lost(_ uint64, node ring.NodeID) {
	if !d.lock() {
		return
	}
	isLost := func(q *question) bool { return q.to.ID == node && !q.isAnswered }
	isFatal := slices.ContainsFunc(d.questions, func(q *question) bool { return isLost(q) && q.isVital })
	d.unlock(isFatal || slices.ContainsFunc(d.questions, isLost) && !d.hedge())
}

// Wake implements inflight.Waiter. Besides its deadline, a new ring and Close end the round.
func (d *round) Wake(id uint64, why inflight.Reason) {
	if !d.lock() {
		return
	}
	const busy = 4 // how much slower a loaded replica may be
	patience := quorum.SilentAfter + busy*d.workTime() + d.r.v.RoundTripAt(d.r.levels.W)
	d.unlock(why != inflight.WakeHedge || !d.hedge() || !d.r.c.node.Timers.Set(id, inflight.WakeDeadline, patience))
}
