package consensus

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sync"

	"github.com/cespare/xxhash/v2"

	"kvstore/cluster/ring"
)

// Store stores an acceptor's state.
type Store interface {
	// Load returns the last saved state, or nil if there is none.
	Load() ([]byte, error)
	// Save replaces the state atomically. The new state is durable when Save returns nil.
	Save(state []byte) error
}

// AcceptorOptions configure an Acceptor. All are required.
type AcceptorOptions struct {
	Self ring.NodeID
	// Incarnation is the node's present incarnation.
	Incarnation uint64
	Store       Store
	// Ring returns the ring that the node has adopted, nil when it has none.
	Ring func() *ring.Ring
	// Adopt stores a chosen ring as the node's own, if it is newer than the present one.
	Adopt func(*ring.Ring) error
	// Recent has the last rings that the node has adopted.
	Recent *ring.Recent
}

// Acceptor is a node's vote. Its methods may be called concurrently.
type Acceptor struct {
	o  AcceptorOptions
	mu sync.Mutex // held while the state is stored
	// state is the stored state; guarded by mu.
	state state
}

// state contains the promises and the vote of an acceptor:
//
//	version 1 byte (1) | incarnation 8 | base 24 | promised 16 | accepted 16 | ring (may be empty) | xxhash64 of all before 8
//
// Base, ballots and ring are encoded as in a Request.
type state struct {
	incarnation uint64 // the incarnation that has the vote, as the ring names it
	base        Base   // the ring to whose successor the other fields refer
	promised    Ballot
	accepted    Ballot // zero: no vote yet
	ring        *ring.Ring
}

const (
	stateVersion = 1
	stateHead    = 1 + 8 + baseSize + 2*ballotSize
)

// ErrState means that the stored state is damaged.
var ErrState = errors.New("state of the acceptor is damaged")

// ErrNewer means that a newer release stored the state: the checksum is correct, but the version is
// unknown, or that of the ring in it.
var ErrNewer = errors.New("acceptor state of a newer version")

// CheckState returns nil if a stored state can be decoded. Otherwise the error wraps ErrState or
// ErrNewer.
func CheckState(b []byte) error { return new(state).decode(b) }

func (s *state) encode() []byte {
	b := binary.BigEndian.AppendUint64([]byte{stateVersion}, s.incarnation)
	b = appendRing(s.accepted.append(s.promised.append(s.base.append(b))), s.ring)
	return binary.BigEndian.AppendUint64(b, xxhash.Sum64(b))
}

func (s *state) decode(b []byte) (err error) {
	if len(b) < 1+8 {
		return fmt.Errorf("%w: %d bytes", ErrState, len(b))
	}
	body := b[:len(b)-8]
	if xxhash.Sum64(body) != binary.BigEndian.Uint64(b[len(body):]) {
		return fmt.Errorf("%w: checksum", ErrState)
	}
	switch {
	case b[0] > stateVersion:
		return fmt.Errorf("%w: %d", ErrNewer, b[0])
	case b[0] != stateVersion || len(body) < stateHead:
		return fmt.Errorf("%w: version %d, %d bytes", ErrState, b[0], len(b))
	}
	*s = state{incarnation: binary.BigEndian.Uint64(b[1:]), base: readBase(b[9:]),
		promised: readBallot(b[9+baseSize:]), accepted: readBallot(b[9+baseSize+ballotSize:])}
	if s.ring, err = readRing(body[stateHead:], noBases); errors.Is(err, ring.ErrNewer) {
		return fmt.Errorf("%w: %w", ErrNewer, err)
	} else if err != nil {
		return fmt.Errorf("%w: %w", ErrState, err)
	}
	return nil
}

// NewAcceptor loads the state. Fresh means that there is none, and that the acceptor has never
// voted. Adopting stores the first state at the latest.
func NewAcceptor(o AcceptorOptions) (a *Acceptor, fresh bool, err error) {
	a = &Acceptor{o: o}
	b, err := o.Store.Load()
	if err != nil {
		return nil, false, err
	}
	if len(b) == 0 {
		return a, true, nil
	}
	return a, false, a.state.decode(b)
}

// Adopting must be called before the node stores a ring as its own. It records the incarnation to
// which that ring gives the vote, if that is the present one. Later incarnations inherit the vote
// as long as they find the state.
func (a *Acceptor) Adopting(r *ring.Ring) error {
	m := r.Member(a.o.Self)
	if m == nil {
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.state.incarnation == m.Incarnation || m.Incarnation != a.o.Incarnation {
		return nil
	}
	next := a.state
	next.incarnation = m.Incarnation
	return a.save(next)
}

// Inherit gives a fresh acceptor the vote of an earlier incarnation, which has never voted.
func (a *Acceptor) Inherit(earlier uint64) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.save(state{incarnation: earlier})
}

// save stores a state, which takes effect once it is on disk. The caller holds mu.
func (a *Acceptor) save(next state) error {
	if err := a.o.Store.Save(next.encode()); err != nil {
		return err
	}
	a.state = next
	return nil
}

// Handle answers an encoded Request with an encoded Answer. Its promise or vote is durable when it
// returns. An error means that the request cannot be decoded, or that the state cannot be stored.
func (a *Acceptor) Handle(body []byte) ([]byte, error) {
	var r Request
	if err := r.decode(body, a.o.Recent.Find); errors.Is(err, ring.ErrNoBase) {
		return encodeNoBase(a.o.Ring()), nil
	} else if err != nil {
		return nil, err
	}
	answer, err := a.answer(&r)
	if err != nil {
		return nil, err
	}
	if body[1]&flagDeltas != 0 {
		return answer.encodeDelta(&r, a.o.Recent), nil
	}
	return answer.Encode(), nil
}

func (a *Acceptor) answer(r *Request) (*Answer, error) {
	own := a.o.Ring()
	if own != nil && r.Ring != nil && own.ClusterID != r.Ring.ClusterID {
		return nil, fmt.Errorf("%w: ring of cluster %016x, this is %016x", ErrMessage, r.Ring.ClusterID, own.ClusterID)
	}
	if r.Kind == Learn {
		if own != nil && own.NewerThan(r.Ring) {
			return &Answer{Verdict: Superseded, Ring: own}, nil
		}
		if own != nil && !r.Ring.NewerThan(own) && r.Ring.Hash() != own.Hash() {
			return nil, errTwo(own)
		}
		if err := a.o.Adopt(r.Ring); err != nil {
			return nil, err
		}
		return &Answer{Verdict: Yes}, nil
	}
	if own == nil {
		return &Answer{Verdict: Behind}, nil
	}
	has := BaseOf(own)
	switch c := has.compare(r.Base); {
	case c > 0:
		return &Answer{Verdict: Superseded, Ring: own}, nil
	case c < 0:
		return &Answer{Verdict: Behind}, nil
	case has != r.Base:
		return nil, errTwo(own)
	case r.Kind == Accept && !follows(r.Ring, own):
		return nil, fmt.Errorf("%w: a ring of generation %d, epoch %d cannot follow one of %d, %d",
			ErrMessage, r.Ring.Generation, r.Ring.Epoch, own.Generation, own.Epoch)
	}
	return a.vote(r, own)
}

// follows reports whether next may be proposed as the successor of base. A forced ring begins a new
// generation.
func follows(next, base *ring.Ring) bool {
	return next.Generation > base.Generation || next.Generation == base.Generation && next.Epoch == base.Epoch+1
}

func errTwo(r *ring.Ring) error {
	return fmt.Errorf("there are two rings of generation %d, epoch %d: the cluster was recovered by force on both sides of a split; empty the directories of one side", r.Generation, r.Epoch)
}

// vote promises or accepts. Own is the ring that the request names as its base.
func (a *Acceptor) vote(r *Request, own *ring.Ring) (*Answer, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	s := a.state
	switch c := s.base.compare(r.Base); {
	case c > 0: // the node has adopted a newer ring meanwhile
		return nil, fmt.Errorf("the ring of epoch %d is decided", s.base.Epoch)
	case s.base != r.Base:
		s = state{incarnation: s.incarnation, base: r.Base}
	}
	m := own.Member(a.o.Self)
	if !r.Forced && (m == nil || m.Incarnation != a.o.Incarnation && m.Incarnation != s.incarnation) {
		return &Answer{Verdict: NoVoter}, nil
	}
	if r.Ballot.Less(s.promised) || r.Kind == Prepare && r.Ballot == s.promised {
		return &Answer{Verdict: Outbid, Ballot: s.promised}, nil
	}
	answer := &Answer{Verdict: Yes}
	s.promised = r.Ballot
	if r.Kind == Prepare {
		answer.Ballot, answer.Ring = s.accepted, s.ring
	} else {
		s.accepted, s.ring = r.Ballot, r.Ring
	}
	if err := a.save(s); err != nil {
		return nil, err
	}
	return answer, nil
}
