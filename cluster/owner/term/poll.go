package term

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// Nodes have one call for terms. The request is a header and a question for each partition. The reply
// is a header and an answer to each question. All fields are big endian.
type (
	header struct {
		Epoch ring.Epoch    // see Host.Epoch
		Clock hlc.Timestamp // the sender's present time
		Wall  int64         // the clock of the sender's machine, in Unix nanoseconds
	}
	// question asks a replica to promise a term. With the term 0 it only asks for the state.
	question struct {
		Partition ring.Partition
		Term      vclock.Term
		Candidate bool // the sender wants to lead in the term
	}
	answer struct {
		Valid    bool // both nodes have the same list
		Granted  bool // to the candidate
		Role     Role
		Promised vclock.Term
		Edition  uint32
	}
)

var errMalformed = errors.New("malformed message about terms")

func decode[T any](b []byte) (h header, items []T, err error) {
	n, err := binary.Decode(b, binary.BigEndian, &h)
	size := binary.Size(new(T))
	if err != nil || (len(b)-n)%size != 0 {
		return h, nil, errMalformed
	}
	items = make([]T, (len(b)-n)/size)
	_, err = binary.Decode(b[n:], binary.BigEndian, items)
	return h, items, err
}

// Serve answers the call of another node.
func (k *Keeper) Serve(_ context.Context, from ring.NodeID, body []byte) ([]byte, error) {
	h, questions, err := decode[question](body)
	r := k.host.Ring()
	if err != nil || r == nil {
		return nil, errMalformed
	}
	if err := k.hear(r, from, h); err != nil {
		return nil, err
	}
	if slices.ContainsFunc(questions, func(q question) bool { return int(q.Partition) >= r.Q }) {
		return nil, errMalformed // or of a doubled ring, which this node fetches now
	}
	own := k.header(r)
	if slices.ContainsFunc(questions, func(q question) bool { return q.Candidate }) {
		k.table.o.Clocks.NoteCandidate(from, h.Wall, own.Wall)
	}
	return encode(encode(nil, own), k.answer(from, h.Epoch, questions)), nil
}

func (k *Keeper) header(r *ring.Ring) header {
	now := time.Now()
	return header{k.host.Epoch(r), k.clock.Present(now), k.clock.Physical(now).UnixNano()}
}

// hear takes the header of another node. It fails if that node's clock is too far ahead.
func (k *Keeper) hear(r *ring.Ring, from ring.NodeID, h header) error {
	if h.Epoch > k.host.Epoch(r) {
		k.host.NewerRing(from, h.Epoch)
	}
	return k.clock.Observe(h.Clock)
}

// answer makes the promises. When it returns, all writes of lower terms are stored or refused.
func (k *Keeper) answer(from ring.NodeID, epoch ring.Epoch, questions []question) []answer {
	defer k.host.AwaitWrites(func(p ring.Partition) bool {
		return k.changed(p, epoch) || slices.ContainsFunc(questions, func(q question) bool { return q.Partition == p })
	})
	answers := make([]answer, len(questions))
	for i, q := range questions {
		s, a := k.table.At(q.Partition), &answers[i]
		if k.changed(q.Partition, epoch) {
			continue
		}
		if q.Candidate {
			a.Granted = s.grant(q.Term, from)
		} else if s.Raise(q.Term) != nil {
			continue
		}
		s.mu.Lock()
		a.Role, a.Promised, a.Edition = s.Role(), s.Promised(), s.edition
		s.mu.Unlock()
		if !k.host.Complete(q.Partition) {
			a.Role = min(a.Role, Accepts)
		}
		a.Valid = !k.changed(q.Partition, epoch) // again, or a successor could miss the promise
	}
	return answers
}

func (k *Keeper) changed(p ring.Partition, since ring.Epoch) bool {
	return k.table.isHalving(k.host.Ring()) || k.host.ChangedSince(p, since) && k.table.Keeps(List)
}

// poll is a question about one partition, and the answers of the nodes that get its writes.
type poll struct {
	question
	list
	answers    map[ring.NodeID]answer
	own        answer
	differs    bool          // a node has answered by another list
	sweeps     bool          // the copies are compared for a leader
	doubtsFrom hlc.Timestamp // the earliest that Host.Sweep has returned
	tenure     *Tenure       // that a candidate would get; else nil
}

func newPoll(r *ring.Ring, q question) *poll { return &poll{question: q, list: listOf(r, q.Partition)} }

// highest returns the latest term that any node has promised.
func (p *poll) highest() (t vclock.Term) {
	for _, a := range p.answers {
		t = max(t, a.Promised)
	}
	return t
}

// carried reports whether a majority with this node has answered, and has granted a candidate its term.
func (p *poll) carried() bool {
	agrees := func(a answer) bool { return a.Role >= Accepts && a.Granted == p.Candidate }
	return agrees(p.own) && p.count(func(id ring.NodeID) bool { return agrees(p.answers[id]) }) >= p.majority()
}

// ask puts questions to this node, and then to the others in one call each. It returns when every poll
// has enough answers, or no more will come.
func (k *Keeper) ask(r *ring.Ring, polls []*poll, enough func(*poll) bool) {
	if len(polls) == 0 {
		return
	}
	byNode := make(map[ring.NodeID][]*poll)
	for i, own := range k.answer(k.self, k.host.Epoch(r), questionsOf(polls)) {
		p := polls[i]
		if p.own, p.answers = (answer{}), make(map[ring.NodeID]answer); !own.Valid {
			continue
		}
		p.own, p.answers[k.self] = own, own
		for _, id := range p.writers() {
			if id != k.self {
				byNode[id] = append(byNode[id], p)
			}
		}
	}
	type reply struct {
		from    ring.NodeID
		answers []answer
	}
	replies := make(chan reply, len(byNode))
	for id, asked := range byNode {
		questions := questionsOf(asked)
		if !k.work.TryGo(func() { replies <- reply{id, k.askNode(r, id, questions)} }) {
			return
		}
	}
	k.flushOwn(polls)
	for left := len(byNode); left > 0 && slices.ContainsFunc(polls, func(p *poll) bool { return !enough(p) }); left-- {
		got := <-replies
		for i, a := range got.answers {
			p := byNode[got.from][i]
			if p.differs = p.differs || !a.Valid; a.Valid && k.agrees(got.from, p.tenure) {
				p.answers[got.from] = a
			}
		}
	}
}

// flushOwn lets the answers of this node wait for its disk, like those of the others.
func (k *Keeper) flushOwn(polls []*poll) {
	if !k.table.o.Synced || k.table.o.Store.Sync() == nil {
		return
	}
	for _, p := range polls {
		p.own = answer{}
		delete(p.answers, k.self)
	}
}

// agrees reports whether the clock of a voter is known to be close to that of a tenure, which may be nil. The hybrid clock
// cannot tell: it does not go back with the clock of the machine. Neither can the round trip of a vote, which has flushes.
func (k *Keeper) agrees(voter ring.NodeID, t *Tenure) bool {
	agrees := t == nil || k.table.o.Clocks.Agrees(voter, t.wall, t.began)
	if !agrees {
		k.refusals.Warn().Stringer("node", voter).Msg("a vote does not count, because the two clocks are not known to agree")
	}
	return agrees
}

func questionsOf(polls []*poll) (questions []question) {
	for _, p := range polls {
		questions = append(questions, p.question)
	}
	return questions
}

// askNode returns the answers of one node, or nil.
func (k *Keeper) askNode(r *ring.Ring, id ring.NodeID, questions []question) []answer {
	sent := time.Now()
	body, err := k.host.Ask(k.work.Context(), id, encode(encode(nil, k.header(r)), questions))
	if err != nil {
		k.log.Debug().Stringer("node", id).Err(err).Msg("a node has given no vote")
		return nil
	}
	h, answers, err := decode[answer](body)
	if err != nil || len(answers) != len(questions) || k.hear(r, id, h) != nil {
		return nil
	}
	k.table.o.Clocks.Measure(id, h.Wall, sent)
	for i, q := range questions {
		answers[i].Valid = answers[i].Valid && !k.changed(q.Partition, h.Epoch)
	}
	return answers
}
