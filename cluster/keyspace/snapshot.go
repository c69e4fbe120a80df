package keyspace

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/liveness"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica/hold"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
)

// The holder of a snapshot leads the members through these steps. Each ends at all of them before the next one begins.
//
//	probe   long work ends, while clients still write
//	turn    the first member pauses, so two holders never wait for each other
//	pause   all members pause (hold.Pause), and their commits end
//	settle  each copy gets the effects that its journals have
//	take    each member keeps an image of its copies
//	resume  each member says whether its pause has stood, and writes go on
//
// A write that another one has seen is at a majority before any image is taken. So the newest record among the images
// of a majority belongs to one moment. A transaction is whole in them: a member of each majority has its entry before
// any effect shows, and refuses the last step if an entry has arrived since it settled.
//
// With replicated logs, each copy also catches up when it settles. Any one that has is the moment of its partition.
//
// Members may be absent. If one of them writes meanwhile, it breaks the pause, and the holder tries again.

const (
	// pauseLease ends the pause of a holder that has died. A living one renews it after renewEvery.
	pauseLease, renewEvery = 750 * time.Millisecond, 100 * time.Millisecond
	// ownLease outlasts each transaction. It is that of a holder in the same process, which cannot die alone.
	ownLease = 24 * time.Hour
	// imageLease and keepEvery are pauseLease and renewEvery for the images.
	imageLease, keepEvery = time.Minute, 10 * time.Second
)

var errDisturbed = errors.New("the cluster has changed while it took a snapshot")

// Snapshot is the strict databases of the cluster at one moment. It must be closed.
type Snapshot struct {
	k        *Keyspace
	id       hold.ID
	ring     *ring.Ring
	members  []ring.NodeID // in order
	detours  call.Detours
	isPaused atomic.Bool
	open     context.Context
	close    context.CancelFunc

	now    int64    // the Unix millisecond by which keys have expired
	copies []copies // by partition
	own    *moment  // nil unless the snapshot is from Moment; it then has no members
	leave  func()   // nil unless several callers share the images; see sharedSnapshot
}

// copies are the members whose images have a partition, this node first. Any need of them have all its keys.
type copies struct {
	holders []ring.NodeID
	need    int
}

// Snapshot takes a snapshot. Strict writes wait for a few round trips, unless they have one log. It needs a majority of each partition.
func (k *Keyspace) Snapshot(ctx context.Context) (*Snapshot, error) {
	if r := k.o.Ring(); k.HasOneLog(0) {
		if s, err := k.snapshotLogged(ctx, r); err == nil || k.HasOneLog(0) {
			return s, err
		}
	}
	return k.shareSnapshot(ctx)
}

// Pause is Snapshot, but commands on strict keys wait until Close. Nothing that it shows counts before Check has
// succeeded, not even the error of a read. With one replicated log it is a Moment, and fails with message.ErrMoved unless
// this node leads.
func (k *Keyspace) Pause(ctx context.Context) (*Snapshot, error) {
	if k.HasOneLog(0) {
		return k.takeMoment(ctx, true)
	}
	return k.takeSnapshot(ctx, hold.Commands, func() {})
}

// takeSnapshot makes attempts. Each calls begin once it has the cluster's turn. A pause of all commands goes on afterwards.
func (k *Keyspace) takeSnapshot(ctx context.Context, scope hold.Scope, begin func()) (*Snapshot, error) {
	ctx, cancel := context.WithTimeout(ctx, liveness.Limit)
	defer cancel()
	select {
	case k.snapshotting <- struct{}{}:
		defer func() { <-k.snapshotting }()
	case <-ctx.Done():
		return nil, op.ErrContended
	}
	for attempt, within, began := 0, holdWithin, time.Now(); ; attempt++ {
		s, err := k.newSnapshot(ctx, attempt > 0)
		if err != nil {
			return nil, err
		}
		if err = s.take(ctx, scope, within, begin); err == nil && scope == hold.Writes {
			err = s.resume(ctx)
		}
		if err == nil {
			return s, nil
		}
		s.Close()
		if errors.Is(err, context.DeadlineExceeded) { // commits may wait for slow disks
			within *= 2
		}
		if err == errTooFewFilled && time.Since(began) > connectWithin {
			return nil, err
		}
		select {
		case <-ctx.Done():
			return nil, fmt.Errorf("%w: no snapshot could be taken: %v", op.ErrNoQuorum, err)
		case <-time.After(min(inflight.Tick<<min(attempt, 8), holdAgain)):
		}
	}
}

// newSnapshot finds the members. Suspect ones would let the attempt wait, but may be needed, or may still write.
func (k *Keyspace) newSnapshot(ctx context.Context, withSuspects bool) (*Snapshot, error) {
	r := k.o.Ring()
	if r == nil {
		return nil, op.ErrNotReady
	}
	for p := range ring.Partition(r.Q) {
		if need := len(r.Replicas(p))/2 + 1; len(k.holders(ctx, r, p, op.Quorum, op.Strict, need)) < need {
			return nil, op.ErrNoQuorum
		}
	}
	s := &Snapshot{k: k, id: hold.ID{Node: k.o.Self, Number: rand.Uint64()}, ring: r}
	s.open, s.close = context.WithCancel(k.o.Work.Context())
	var missing []ring.NodeID
	for _, m := range r.Members {
		switch {
		case m.State == ring.Removed:
		case k.answers(m.ID), withSuspects && k.o.Calls.Connected(m.ID):
			s.members = append(s.members, m.ID)
		case withSuspects:
			missing = append(missing, m.ID)
		}
	}
	s.detours = k.o.Calls.FindDetours(ctx, missing, s.members)
	s.members = slices.AppendSeq(s.members, maps.Keys(s.detours))
	slices.Sort(s.members)
	return s, nil
}

// answers reports whether a node is expected to answer a call.
func (k *Keyspace) answers(id ring.NodeID) bool {
	reach := k.o.Requests.ReachOf(id)
	return id == k.o.Self || reach == quorum.Up || reach == quorum.Slow
}

// take runs the steps up to take. The members have some time for those during which clients wait.
func (s *Snapshot) take(ctx context.Context, scope hold.Scope, within time.Duration, begin func()) error {
	if err := s.probe(ctx); err != nil {
		return err
	}
	members := encodeMembers(s.members)
	if scope == hold.Writes {
		members = binary.BigEndian.AppendUint64(members, 0)
	}
	s.isPaused.Store(true)
	if _, err := s.askAll(ctx, s.members[:1], stepTurn, members); err != nil {
		return err
	}
	begin()
	s.k.o.Work.TryGo(s.keep)
	ctx, cancel := context.WithTimeout(ctx, within+s.k.roundTrips())
	defer cancel()
	if _, err := s.askAll(ctx, s.members, stepPause, members); err != nil {
		return err
	}
	if _, err := s.askAll(ctx, s.members, stepSettle, nil); err != nil {
		return err
	}
	s.now = s.k.o.Now().UnixMilli()
	answers, err := s.askAll(ctx, s.members, stepTake, binary.BigEndian.AppendUint64(nil, uint64(quorum.EpochOf(s.ring))))
	if err != nil {
		return err
	}
	return s.findCopies(answers)
}

// probe leaves out the members that do not answer, while no client waits for them.
func (s *Snapshot) probe(ctx context.Context) error {
	answers := s.ask(ctx, s.members, call.Snapshot, s.request(stepProbe, nil))
	var living []ring.NodeID
	for i, a := range answers {
		if a.err == nil {
			living = append(living, s.members[i])
		} else if s.members[i] == s.id.Node {
			return a.err
		}
	}
	s.members = living
	return nil
}

// findCopies takes the answers of stepTake.
func (s *Snapshot) findCopies(answers []answer) error {
	for _, a := range answers {
		if len(a.body) != flushesSize+s.ring.Q || !bytes.Equal(a.body[:flushesSize], answers[0].body[:flushesSize]) {
			return errDisturbed
		}
	}
	for p := range ring.Partition(s.ring.Q) {
		replicas := s.ring.Replicas(p)
		var whole, voters []ring.NodeID
		for _, id := range s.k.holders(s.open, s.ring, p, op.Quorum, op.Strict, 0) {
			if i := slices.Index(s.members, id); i >= 0 {
				switch answers[i].body[flushesSize+int(p)] {
				case copyVotes:
					voters = append(voters, id)
					fallthrough
				case copyDoubtful:
					whole = append(whole, id)
				}
			}
		}
		isMember := func(id ring.NodeID) bool { return slices.Contains(s.members, id) }
		paused := len(replicas) - len(slices.DeleteFunc(slices.Clone(replicas), isMember))
		switch majority := len(replicas)/2 + 1; {
		case s.k.isLogged(s.ring, 0):
			if len(voters) == 0 || paused < majority { // an absent leader could commit without breaking the pause
				return errTooFewFilled
			}
			s.copies = append(s.copies, copies{voters, 1})
		case len(voters) >= majority:
			s.copies = append(s.copies, copies{voters, majority})
		case len(whole) == len(replicas): // any of them may be the only one with a key
			s.copies = append(s.copies, copies{whole, len(whole)})
		default:
			return errTooFewFilled
		}
	}
	return nil
}

// Check returns nil if no other strict write has happened since Pause. The pause then has a new lease.
func (s *Snapshot) Check(ctx context.Context) error {
	if s.open.Err() != nil {
		return errDisturbed
	}
	if s.own != nil {
		return s.checkGate()
	}
	_, err := s.askAll(ctx, s.members, stepCheck, nil)
	return err
}

func (s *Snapshot) resume(ctx context.Context) error {
	_, err := s.askAll(ctx, s.members, stepResume, nil)
	s.isPaused.Store(err != nil)
	return err
}

// keep renews the leases until Close. A member that has missed that refuses the next step.
func (s *Snapshot) keep() {
	for every := renewEvery; ; {
		select {
		case <-s.open.Done():
			return
		case <-time.After(every):
		}
		if s.tell(stepRenew); !s.isPaused.Load() {
			every = keepEvery
		}
	}
}

// Close ends the snapshot, and its pause. It does not wait. A second call does nothing.
func (s *Snapshot) Close() {
	if s.leave != nil {
		s.leave()
		return
	}
	if s.open.Err() == nil {
		s.close()
		s.tell(stepClose)
	}
	if s.k.closeImage(s.id); s.own != nil {
		s.own.close()
	}
}

// tell sends a step to each member, and waits for none. A member that misses it has the leases.
func (s *Snapshot) tell(step step) {
	for _, id := range s.members {
		s.k.o.Work.TryGo(func() {
			ctx, cancel := context.WithTimeout(s.k.o.Work.Context(), pauseLease+s.k.roundTrips())
			defer cancel()
			_, _ = s.k.o.Calls.AskBy(ctx, s.detours, id, call.Snapshot, s.request(step, nil))
		})
	}
}

type answer struct {
	body []byte
	err  error
}

// askAll sends a step to some members, and returns their answers or the first error.
func (s *Snapshot) askAll(ctx context.Context, ids []ring.NodeID, step step, body []byte) ([]answer, error) {
	answers := s.ask(ctx, ids, call.Snapshot, s.request(step, body))
	for _, a := range answers {
		if a.err != nil {
			return nil, a.err
		}
	}
	return answers, nil
}

// ask calls some members at once.
func (s *Snapshot) ask(ctx context.Context, ids []ring.NodeID, method call.Method, request []byte) []answer {
	answers := make([]answer, len(ids))
	var asking sync.WaitGroup
	for i, id := range ids {
		asking.Go(func() {
			answers[i].body, answers[i].err = s.k.o.Calls.AskBy(ctx, s.detours, id, method, request)
		})
	}
	asking.Wait()
	return answers
}

// request returns the body of call.Snapshot or call.ReadSnapshot. Numbers are big endian.
//
//	step (1) ‖ the holder (8) ‖ the number of its snapshot (8) ‖ what the step needs
func (s *Snapshot) request(step step, body []byte) []byte {
	return append(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64([]byte{byte(step)}, uint64(s.id.Node)), s.id.Number), body...)
}

func (k *Keyspace) roundTrips() time.Duration {
	if v := k.o.Requests.View(); v != nil {
		return quorum.RoundTrips * v.RoundTrip()
	}
	return 0
}
