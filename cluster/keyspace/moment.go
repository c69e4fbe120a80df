package keyspace

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"

	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/liveness"
	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/replica/hold"
	"kvstore/cluster/replog"
	"kvstore/cluster/ring"
	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/budget"
	"kvstore/storage/recycle"
)

// A transaction on the only replicated log lists and counts at an image of its own node's copy. If it only reads, that image
// also has its keys. If it writes, it first closes the gate: a hold.Pause of the leader alone.
//
//	close the gate   no further write gets a timestamp, or begins its commit
//	drain            the writes that have passed the gate take their indexes
//	catch up         the store applies them, so the overlay is empty
//	take the image   it is the newest state for as long as the gate is closed and the term lasts
//
// The entry of the transaction has that term. So a deposed leader cannot commit what rests on its lists.

var errNeedsLeader = errors.New("the step needs the leader")

// moment is the part of a Snapshot that this node has alone.
type moment struct {
	log       *replog.Log
	image     *replica.Image
	close     func()      // the image, once
	term      vclock.Term // in which the gate was closed; 0 without a gate
	isCounted map[message.KeyName]bool
}

// Moment is Snapshot for a transaction on a replicated log. It has counts, and runs steps. It fails with message.ErrMoved
// if this node has no whole copy. One goroutine at a time may use the result.
func (k *Keyspace) Moment(ctx context.Context) (*Snapshot, error) { return k.takeMoment(ctx, false) }

func (k *Keyspace) takeMoment(ctx context.Context, pauses bool) (_ *Snapshot, err error) {
	log, self := k.o.Requests.Options.Logs.OfReplica(0), []ring.NodeID{k.o.Self}
	if log == nil {
		return nil, message.ErrMoved
	}
	s := &Snapshot{k: k, id: hold.ID{Node: k.o.Self, Number: rand.Uint64()}, ring: k.o.Ring(), copies: []copies{{self, 1}}}
	if _, err := k.loggedHolders(ctx, s.ring, 0); err != nil {
		return nil, err
	}
	k.awaitCounts(ctx)
	own := &moment{log: log}
	if pauses {
		own.term, err = k.closeGate(ctx, log, s.id)
	}
	if err == nil {
		own.image, err = k.imageOfLog(ctx, func() *replica.Image { return k.countedImage(log) })
	}
	if err != nil {
		k.o.Replica.Holds().Pause.End(s.id)
		return nil, refusalOfMoment(err)
	}
	own.close, s.own, s.now = sync.OnceFunc(own.image.Close), own, k.o.Now().UnixMilli()
	s.open, s.close = context.WithCancel(k.o.Work.Context())
	return s, nil
}

// refusalOfMoment returns the error of a transaction that has got no moment.
func refusalOfMoment(err error) error {
	switch err {
	case errUnfilled, message.ErrMoved:
		return message.ErrMoved
	case errNoLeader:
		return op.ErrNoQuorum
	}
	return op.ErrContended
}

// awaitCounts gives a node that has just started some time to count its keys.
func (k *Keyspace) awaitCounts(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, k.o.Requests.WriteTimeout())
	defer cancel()
	_, _ = k.o.Replica.Count(ctx, 0, 0, 0) // otherwise the image has no counts
}

// countedImage returns an image whose counts are those of its index.
func (k *Keyspace) countedImage(log *replog.Log) (image *replica.Image) {
	log.Store().BetweenEntries(func() {
		k.expiring.Lock()
		defer k.expiring.Unlock()
		image = k.o.Replica.NewCountedImage()
	})
	return image
}

// closeGate returns when all other writes of this node wait, or have their indexes. It returns the term in which it leads.
func (k *Keyspace) closeGate(ctx context.Context, log *replog.Log, id hold.ID) (vclock.Term, error) {
	if status := log.Status(); !status.IsServing && (status.Leader == 0 || status.Leader == k.o.Self) {
		if err := k.awaitLogs(ctx, k.allLogs()); err != nil { // this node may win the election
			return 0, err
		}
	}
	status := log.Status()
	if !status.IsServing {
		return 0, message.ErrMoved
	}
	ctx, cancel := context.WithTimeout(ctx, liveness.Limit)
	defer cancel()
	if err := k.o.Replica.Holds().Pause.Begin(ctx, id, hold.Commands, nil, ownLease); err != nil {
		return 0, err
	}
	return status.Term, k.drain(ctx)
}

// Pauses reports whether the snapshot is from Pause.
func (s *Snapshot) Pauses() bool { return s.isPaused.Load() || s.own != nil && s.own.term != 0 }

// checkGate is Check for a moment. The entry of the transaction confirms the term, and so did the moment.
func (s *Snapshot) checkGate() error {
	if !s.own.log.Status().ServesIn(s.own.term) {
		return errDisturbed
	}
	return nil
}

// Confirm is Check for a moment whose transaction has had an effect without an entry.
func (s *Snapshot) Confirm(ctx context.Context) error {
	if err := s.k.awaitLogs(ctx, s.k.allLogs()); err != nil {
		return err
	}
	return s.Check(ctx)
}

// SetTime sets the Unix millisecond by which the keys of a moment have expired.
func (s *Snapshot) SetTime(now int64) { s.now = now }

// listOwn is list for a moment.
func (s *Snapshot) listOwn(ctx context.Context, q scanRequest) ([]foundList, error) {
	answer, err := s.k.list(ctx, &lister{k: s.k, from: s.own.image, q: q, now: s.now})
	if err != nil {
		return nil, err
	}
	list, err := decodeFound(answer, s.id.Node)
	return []foundList{list}, err
}

// Count is Keyspace.Count at a moment. ok is false if the snapshot has no counts for the query.
func (s *Snapshot) Count(q Query) (keys int64, ok bool) {
	if s.own == nil || slotsIn(q.Slots) != ring.Slots {
		return 0, false
	}
	return s.own.image.Living(q.DB)
}

// IsCounted reports whether a Count that has succeeded includes a key.
func (s *Snapshot) IsCounted(db uint8, name string) (is bool, err error) {
	own, key := s.own, message.KeyName{DB: db, Name: name}
	is, isKnown := own.isCounted[key]
	if isKnown {
		return is, nil
	}
	if is, err = own.image.IsCounted(replica.Key{Token: ring.TokenOf(db, []byte(name)), DB: db, Name: []byte(name)}); err != nil {
		return false, message.StoreError(err)
	}
	if own.isCounted == nil {
		own.isCounted = make(map[message.KeyName]bool)
	}
	own.isCounted[key] = is
	return is, nil
}

// Do runs a step of a transaction at a moment. It fails if the step may write, or if only the leader can tell its reply.
// That is so for a key that has expired, because the leader has to store its end.
func (s *Snapshot) Do(step *op.Step) error {
	node := s.k.o.Requests
	if step.Op.Write || node.CheckProtocol(step.Op) != nil {
		return errNeedsLeader
	}
	view := s.own.image.NewView(replica.Key{Token: ring.TokenOf(step.DB, step.Key), DB: step.DB, Name: step.Key})
	defer view.Close()
	object, err := view.Load()
	if err != nil {
		return view.Check(err)
	}
	if node.MayHaveExpired(object, s.now) {
		return errNeedsLeader
	}
	run := op.Run{Call: op.Call{Args: step.Args, Key: step.Key, DB: step.DB, Proto: step.Proto, ClusterID: s.ring.ClusterID}}
	run.OpenWith(stepReader{view, step}, nil)
	run.Load(object, s.now, nil)
	run.MarkStrict(false)
	if err := view.Check(run.Do(step.Op)); err != nil || run.Does() != op.NoEffect {
		return errNeedsLeader
	}
	step.Out, step.Found = recycle.Append(step.Out, run.Out), run.Exists
	return nil
}

// stepReader is the op.Opener of a step at a moment.
type stepReader struct {
	*replica.View
	step *op.Step
}

// Vanished serves op.Call.Vanished, which WATCH asks about a missing key. Only the leader knows it.
func (stepReader) Vanished() hlc.Timestamp {
	collection.Require(errNeedsLeader)
	return 0
}

// Reserve implements op.Reserver.
func (r stepReader) Reserve(bytes int) error {
	if r.step.Reserve != nil {
		return r.step.Reserve(bytes)
	}
	return budget.Reserve(bytes)
}
