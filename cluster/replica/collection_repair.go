package replica

import (
	"bytes"
	"errors"
	"maps"
	"slices"
	"sync"

	"kvstore/cluster/ring"
	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/key"
)

// MergeRule says how a part of another replica is merged.
type MergeRule struct {
	// Whole says that the other copy is known to hold no outdated values; see DropOutdated.
	Whole bool
	// ReplaceUpTo is the horizon up to which the local values yield to the other copy's; see Repair.
	ReplaceUpTo hlc.Timestamp
	// Awaited says that a client's write waits for the merge; see Change.Borrows.
	Awaited bool

	isOfLog bool // the part is the effect of a committed entry
}

// mergePart merges s.Other, which has all elements of the other copy in some ranges. The local
// elements there yield in steps. It returns the ranges that need a further call.
func (r *Replica) mergePart(s *Scratch, k Key, rule MergeRule, ranges []collection.Range) (write []byte, left []collection.Range, err error) {
	held, other, upTo, outdated := &s.Object, &s.Other, rule.ReplaceUpTo, hlc.Timestamp(0)
	if held.Term != 0 && other.Term == 0 && held.Time() <= upTo {
		held.Reset()
		s.Remove = other.Empty()
	}
	if held.Term|other.Term != 0 {
		write, err = r.MergeStrict(s, k, rule, nil)
		return write, nil, err
	}
	if !rule.Whole {
		outdated = r.outdated(k.Token)
		r.DropOutdated(k, other, held)
	}
	if !other.Paged() && len(ranges) == 0 {
		ranges = []collection.Range{{}}
	}
	switch newest := held.Newest(); {
	case newest == nil || upTo == 0:
		ranges = nil
	case newest.Time > upTo:
		held.Yield(other, upTo)
	case other.Paged():
		own := held.Collection
		*held = *other.Clone()
		held.Collection.Summary, held.Collection.Tree, held.Collection.Elements = own.Summary, own.Tree, own.Elements
	default:
		held.Reset()
		s.Remove = other.Empty()
	}
	if vclock.MergeHeads(&s.Merged, held, other); len(s.Merged.Siblings) == 0 {
		return nil, nil, nil
	}
	write, err = r.edit(s, k, &s.Merged, func(c *collection.Copy) {
		for left = ranges; len(left) > 0; left = left[1:] {
			if next := c.Yield(left[0], other.Collection.Elements, upTo); next != nil {
				left = append([]collection.Range{{From: next, To: left[0].To}}, left[1:]...)
				return
			}
		}
		c.Merge(s.arrived(), outdated)
	})
	return write, left, err
}

// storePart merges an encoded part, and returns when it is stored; see mergePart.
func (r *Replica) storePart(k Key, part []byte, rule MergeRule, ranges []collection.Range) error {
	for {
		var left []collection.Range
		err := r.await(k, rule.Whole, func(s *Scratch) (write []byte, err error) {
			s.Borrows = rule.Awaited
			if err := s.Other.Decode(part); err != nil {
				return nil, err
			}
			r.Forget(k, &s.Other)
			write, left, err = r.mergePart(s, k, rule, ranges)
			return write, err
		})
		if ranges = left; err != nil || len(left) == 0 {
			return err
		}
	}
}

// awaitedTask is a task whose caller waits for it.
type awaitedTask struct {
	key     Key
	apply   func(*Scratch) ([]byte, error)
	repairs func(error) bool
	isWhole bool // see MergeRule.Whole
	done    chan error
}

func (t *awaitedTask) Key() Key                         { return t.key }
func (t *awaitedTask) Keep()                            {}
func (t *awaitedTask) Apply(s *Scratch) ([]byte, error) { return t.apply(s) }
func (t *awaitedTask) Repairs(err error) bool           { return t.repairs(err) }
func (t *awaitedTask) Done(err error)                   { t.done <- err }

// await runs apply as a task, waits for it, and ends the turn. With repairs it is a Repairer.
func (r *Replica) await(k Key, repairs bool, apply func(*Scratch) ([]byte, error)) error {
	t := &awaitedTask{k, apply, func(err error) bool { return repairs && r.corrupt(err) }, repairs, make(chan error, 1)}
	r.Do(t)
	defer r.endTurn()
	return <-t.done
}

// KeyOf returns the key of an engine key, which it refers to.
func KeyOf(k []byte) (Key, error) {
	token, db, name, err := key.ParseUser(k)
	return Key{ring.Token(token), db, name}, err
}

// broken has the tokens of collections in which a page was found missing. The engine need not know
// of it: an offline repair makes it forget its losses.
type broken struct {
	mu     sync.Mutex
	tokens map[ring.Token]bool // guarded by mu
	notify func()
}

// noteBroken returns err, the error of a read that no write has disturbed.
func (r *Replica) noteBroken(t ring.Token, err error) error {
	if b := &r.broken; errors.Is(err, collection.ErrPage) {
		b.mu.Lock()
		b.tokens[t] = true
		b.mu.Unlock()
		if b.notify != nil {
			b.notify()
		}
	}
	return err
}

// Broken returns the tokens of the collections that need SalvageCollections, as far as reads have
// noticed them.
func (r *Replica) Broken() []ring.Token {
	r.broken.mu.Lock()
	defer r.broken.mu.Unlock()
	return slices.Sorted(maps.Keys(r.broken.tokens))
}

// SalvageCollections makes the collections with tokens from lo up to hi go on without their damaged
// pages, so that their heads say what this copy still has. Pages without a head become obsolete.
func (r *Replica) SalvageCollections(lo, hi ring.Token) error {
	store, ok := r.store.(PageStore)
	if !ok {
		return nil
	}
	var heads []Key
	owned, orphans := make(map[uint64]bool), make(map[uint64]uint64)
	err := store.ScanAll(key.AppendToken(nil, uint64(lo)), key.AppendToken(nil, uint64(hi)), func(at, value []byte) bool {
		if key.IsPage(at) {
			token, tree := key.ParsePage(at)
			orphans[tree] = token
		} else if k, err := KeyOf(bytes.Clone(at)); err == nil && vclock.IsPaged(value) {
			heads, owned[collection.TreeOf(value)] = append(heads, k), true
		}
		return true
	})
	maps.DeleteFunc(orphans, func(tree, _ uint64) bool { return owned[tree] }) // a head may follow its pages
	for _, k := range heads {
		err = errors.Join(err, r.salvageCollection(k))
	}
	for tree, token := range orphans {
		err = errors.Join(err, r.store.Apply(&Change{Beside: []Record{r.obsolete(ring.Token(token), tree)}}))
	}
	if err == nil {
		r.broken.mu.Lock()
		defer r.broken.mu.Unlock()
		maps.DeleteFunc(r.broken.tokens, func(t ring.Token, _ bool) bool { return lo <= t && t < hi })
	}
	return err
}

// salvageCollection takes the key's lock only if a page is damaged.
func (r *Replica) salvageCollection(k Key) error {
	v := r.NewView(k)
	defer v.Close()
	if o, err := v.Load(); err == nil && collection.Try(v.Collection(o).Verify) == nil {
		return nil
	}
	return r.await(k, true, func(s *Scratch) ([]byte, error) {
		if !s.Object.Paged() {
			return nil, nil
		}
		if !s.MayBlock {
			return nil, new(Wait)
		}
		if r.onLost != nil {
			r.onLost(k.Token)
		}
		s.Object.Strict = vclock.Strict{} // what is left is no version of a leader, and yields to any
		write, err := r.edit(s, k, &s.Object, func(c *collection.Copy) { c.Salvage(r.corrupt) })
		s.kept = 0 // pages below a lost one remain, so a tree that ends here needs a sweep
		return write, err
	})
}
