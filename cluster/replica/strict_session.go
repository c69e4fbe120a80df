package replica

import (
	"bytes"
	"errors"
	"sync"
	"time"

	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
)

const (
	// sessionIdle is how long a session waits for its next request.
	sessionIdle = 30 * time.Second
	// maxSessions bounds the sessions of a replica. Each holds a snapshot, or up to maxStaged bytes.
	maxSessions = 256
)

var errSession = errors.New("the exchange of a strict collection has expired")

// sessions are the exchanges of strict collections that wait for their next request.
type sessions struct {
	mu       sync.Mutex
	byID     map[uint64]*session // guarded by mu
	building sync.Map            // has the ids of the trees that sessions build
}

// session is one side of an exchange. It belongs to the request that has taken it.
type session struct {
	expiry *time.Timer
	view   *View // at the source

	// At the target: the differences, or a new collection.
	ranges   []collection.Range
	elements vclock.Elements
	built    *vclock.Object
	tree     uint64 // of built. It counts as obsolete until it has a head, so that a crash leaves no pages
}

func (r *Replica) takeSession(id uint64) *session {
	r.sessions.mu.Lock()
	defer r.sessions.mu.Unlock()
	x := r.sessions.byID[id]
	if x != nil {
		x.expiry.Stop()
		delete(r.sessions.byID, id)
	}
	return x
}

func (r *Replica) parkSession(id uint64, x *session) error {
	r.sessions.mu.Lock()
	defer r.sessions.mu.Unlock()
	if r.sessions.byID == nil || x.expiry == nil && len(r.sessions.byID) >= maxSessions {
		r.endSession(x)
		return ErrBusy
	}
	r.sessions.byID[id], x.expiry = x, time.AfterFunc(sessionIdle, func() { r.endSession(r.takeSession(id)) })
	return nil
}

func (r *Replica) endSession(x *session) {
	if x == nil {
		return
	}
	if r.sessions.building.Delete(x.tree); x.view != nil {
		x.view.Close()
	}
}

// closeSessions ends all sessions, and refuses new ones.
func (r *Replica) closeSessions() {
	r.sessions.mu.Lock()
	defer r.sessions.mu.Unlock()
	for _, x := range r.sessions.byID {
		x.expiry.Stop()
		r.endSession(x)
	}
	r.sessions.byID = nil
}

// serveSession is ServeElements for a request that names a session. A target whose session has expired
// begins a new one, and finds the gap in the end.
func (r *Replica) serveSession(id uint64, op byte, k Key, ranges []collection.Range, part []byte, rule MergeRule) (answer []byte, err error) {
	x := r.takeSession(id)
	if x == nil {
		if x = new(session); op == opPin {
			x.view = r.NewView(k)
		}
	}
	switch op {
	case opPin:
		answer, err = x.read(opRead, nil)
		_, answer, _ = vclock.Elements(answer).Cut()
	case opSplit, opRead:
		answer, err = x.read(op, ranges)
	case opStage:
		err = x.stage(ranges, part)
	case opBuild:
		err = r.build(x, k, part, rule)
	case opInstall:
		if err = r.install(x, k, part, rule); err == ErrGap {
			answer, err = []byte{1}, nil
		}
	}
	if err != nil || op == opInstall || op == opEnd {
		r.endSession(x)
		return answer, err
	}
	return answer, r.parkSession(id, x)
}

func (x *session) read(op byte, ranges []collection.Range) (answer []byte, err error) {
	if x.view == nil {
		return nil, errSession
	}
	o, err := x.view.Load()
	if err == nil {
		err = collection.Try(func() { answer = describe(x.view.Collection(o), op, ranges) })
	}
	return answer, x.view.Check(err)
}

// stage keeps the elements of some ranges in memory.
func (x *session) stage(ranges []collection.Range, part []byte) error {
	var o vclock.Object
	if err := o.Decode(part); err != nil {
		return err
	}
	for _, r := range ranges {
		x.ranges = append(x.ranges, collection.Range{From: bytes.Clone(r.From), To: bytes.Clone(r.To)})
	}
	if x.elements = append(x.elements, o.Collection.Elements...); len(x.elements)+len(x.ranges) > maxStaged {
		return errMalformed
	}
	return nil
}

// build adds elements to the session's own collection. That needs no lock.
func (r *Replica) build(x *session, k Key, part []byte, rule MergeRule) error {
	s := &Scratch{Merging: new(Merging), collectionUse: collectionUse{MayBlock: true}}
	if err := s.Other.Decode(part); err != nil {
		return err
	}
	if x.built == nil {
		x.built = new(vclock.Object)
	}
	head, err := r.graft(s, k, x.built, func(c *collection.Copy) { c.Overwrite(nil, s.Other.Collection.Elements) })
	if err != nil {
		return err
	}
	if x.built, x.tree = s.Merged.Clone(), collection.TreeOf(head); x.tree == 0 {
		return nil
	}
	r.sessions.building.Store(x.tree, true)
	r.AwaitStore()
	defer r.endTurn()
	defer r.swept.Store(false) // again, for a sweep that has passed meanwhile
	return r.store.Apply(&Change{Borrows: rule.Awaited, Beside: append(s.Beside, r.obsolete(k.Token, x.tree))})
}

// install stores a head with the elements that the session has got.
func (r *Replica) install(x *session, k Key, head []byte, rule MergeRule) error {
	return r.await(k, rule.Whole, func(s *Scratch) ([]byte, error) {
		s.Borrows = rule.Awaited
		if err := s.Other.Decode(head); err != nil {
			return nil, err
		}
		if r.Forget(k, &s.Other); !s.Other.Paged() || !r.takes(s, k, rule) || r.leavesToLog(k, rule) {
			return r.MergeStrict(s, k, rule, nil)
		}
		if x.built == nil {
			return r.rebuild(s, k, &s.Object, func(c *collection.Copy) { c.Overwrite(x.ranges, x.elements) })
		}
		if x.tree != 0 {
			s.Beside = append(s.Beside, Record{Key: r.obsolete(k.Token, x.tree).Key})
		}
		return r.rebuild(s, k, x.built, func(*collection.Copy) {})
	})
}

// isObsolete reports whether a tree that a sweep has listed may still be deleted.
func (r *Replica) isObsolete(record []byte, tree uint64) (bool, error) {
	if _, building := r.sessions.building.Load(tree); building {
		return false, nil
	}
	_, found, err := r.store.Get(nil, record) // a session may have given it a head since
	return found, err
}
