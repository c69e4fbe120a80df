package registry

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/rs/zerolog"

	"kvstore/cluster/internal/work"
	"kvstore/cluster/ring"
)

// Options configure a Registry. All fields but OwnFirst are required.
type Options struct {
	// What names the entries in errors, as in "users".
	What string
	Self ring.NodeID
	// Ring returns the node's ring, nil while it has none.
	Ring func() *ring.Ring
	// Connected reports whether there is a connection to a member.
	Connected func(ring.NodeID) bool
	// Ask calls Serve of a member, which may be this node.
	Ask func(ctx context.Context, to ring.NodeID, body []byte) ([]byte, error)
	// Outdated is called after updates of which one is Late.
	Outdated func()
	// OwnFirst is for a registry with an entry of each member. Two nodes that differ then
	// try their own entries before all.
	OwnFirst bool
	// Save stores the argument of the next Open durably.
	Save   func([]byte) error
	Work   *work.Group
	Logger zerolog.Logger
}

// Update is the new value of a name; "" if the name was deleted.
type Update struct {
	Name, Value string
	// Late says that this node was away at the time of the change, and has used the old value since.
	Late bool
}

// Registry is one node's copy.
type Registry struct {
	o        Options
	opened   time.Time
	state    atomic.Pointer[state]
	changing chan struct{} // holds a token during a Change

	storing chan struct{}  // holds a token while state is replaced and saved
	watch   func([]Update) // guarded by storing
	unsaved bool           // guarded by storing
	failing bool           // guarded by storing: the last save has failed

	mu    sync.Mutex
	peers map[ring.NodeID]*peer // guarded by mu, with the fields of its values
}

// state is the immutable content of a registry.
type state struct {
	entries
	encoded []byte
	digest  uint64
}

func newState(all entries) *state {
	encoded := all.append(nil)
	return &state{all, encoded, xxhash.Sum64(encoded)}
}

// Open returns a registry with what Options.Save has stored last, which is empty at first.
func Open(o Options, saved []byte) (*Registry, error) {
	all, err := decodeEntries(saved)
	if err != nil {
		return nil, err
	}
	r := &Registry{o: o, opened: time.Now(), changing: make(chan struct{}, 1),
		storing: make(chan struct{}, 1), watch: func([]Update) {}, peers: map[ring.NodeID]*peer{}}
	r.state.Store(newState(all))
	return r, nil
}

// InUse reports whether a name has a value.
func (r *Registry) InUse() bool { return r.state.Load().size() > 0 }

// Digest returns a number that changes with each entry.
func (r *Registry) Digest() uint64 { return r.state.Load().digest }

// Get returns the value of a name, or "".
func (r *Registry) Get(name string) string { return r.state.Load().entries[name].value }

// ChangedAt returns the time of the last change of a name, which may be its deletion. It is zero if there has been none.
func (r *Registry) ChangedAt(name string) time.Time {
	if e, ok := r.state.Load().entries[name]; ok {
		return time.Unix(0, e.time)
	}
	return time.Time{}
}

// Values returns a copy of all values by name.
func (r *Registry) Values() map[string]string {
	values := map[string]string{}
	for name, e := range r.state.Load().entries {
		if e.value != "" {
			values[name] = e.value
		}
	}
	return values
}

// WasDeleted reports whether the last change of a name has deleted its value.
func (r *Registry) WasDeleted(name string) bool {
	e, has := r.state.Load().entries[name]
	return has && e.value == ""
}

// Watch calls fn with all values now, and then with each change, one call at a time.
func (r *Registry) Watch(fn func([]Update)) {
	r.storing <- struct{}{}
	defer func() { <-r.storing }()
	var all []Update
	for name, e := range r.state.Load().entries {
		all = append(all, Update{Name: name, Value: e.value})
	}
	r.watch = fn
	fn(all)
}

// Serve answers the request of a node.
func (r *Registry) Serve(ctx context.Context, _ ring.NodeID, body []byte) ([]byte, error) {
	request, err := decodeMessage(body)
	if err != nil {
		return nil, err
	}
	select {
	case r.storing <- struct{}{}:
		defer func() { <-r.storing }()
	case <-ctx.Done(): // requests must not pile up behind a disk that hangs
		return nil, ctx.Err()
	}
	answer := message{flags: r.store(request)}
	s := r.state.Load()
	switch answer.digest = s.digest; {
	case s.digest == request.digest:
	case request.flags&ownOnly != 0:
		answer.flags, answer.entries = answer.flags|ownOnly, s.writtenBy(r.o.Self)
	default:
		answer.entries = s.entries
	}
	return answer.encode(), nil
}

// merge stores the entries of m that are newer than this node's.
func (r *Registry) merge(m message) {
	r.storing <- struct{}{}
	defer func() { <-r.storing }()
	r.store(m)
}

// store is merge for a caller that holds storing. It returns the flags of the answer. An arbiter saves in the last step
// of the change, like all others, so that no change waits for one disk.
func (r *Registry) store(m message) (flags byte) {
	own, newer := r.state.Load().entries, entries{}
	for name, e := range m.entries {
		if m.flags&conditional != 0 && own[name].after(e.base) {
			return conflict
		}
		if e.after(own[name].version) {
			newer[name] = e
		}
	}
	if len(newer) > 0 {
		next := maps.Clone(own)
		maps.Copy(next, newer)
		r.replace(next)
	}
	if r.unsaved && m.flags&conditional == 0 {
		r.save()
	}
	if r.unsaved {
		return unsaved
	}
	return 0
}

// replace puts other entries in force before they are saved: a full disk must not keep a password
// valid. The caller holds storing.
func (r *Registry) replace(next entries) {
	old := r.state.Swap(newState(next)).entries
	var updates []Update
	for name, e := range next {
		if at := time.Unix(0, e.time); e != old[name] {
			updates = append(updates, Update{name, e.value, at.Before(r.opened) || time.Since(at) > askWithin})
		}
	}
	for name := range old {
		if _, kept := next[name]; !kept {
			updates = append(updates, Update{Name: name})
		}
	}
	if len(updates) > 0 {
		r.watch(updates)
		if slices.ContainsFunc(updates, func(u Update) bool { return u.Late }) {
			r.o.Outdated()
		}
		r.unsaved = true
	}
}

// SaveAgain calls Options.Save although no entry has changed. Run repeats it after a failure.
func (r *Registry) SaveAgain() {
	r.storing <- struct{}{}
	defer func() { <-r.storing }()
	r.save()
}

func (r *Registry) save() {
	err := r.o.Save(r.state.Load().encoded)
	if err != nil && !r.failing {
		r.o.Logger.Error().Err(err).Msg("cannot save the " + r.o.What + "; they are in force, and the node tries again")
	}
	r.unsaved, r.failing = err != nil, err != nil
	r.o.Work.Jobs.Note("saving the "+r.o.What, err)
}

// CopyFrom replaces all entries by those of the node that ask reaches. A node calls it before it
// joins, so it also forgets the users of a cluster that it failed to join earlier.
func (r *Registry) CopyFrom(ask func(body []byte) ([]byte, error)) error {
	own := r.state.Load().digest
	body, err := ask(message{digest: own}.encode())
	if err != nil {
		return err
	}
	answer, err := decodeMessage(body)
	if err != nil || answer.digest == own {
		return err
	}
	r.storing <- struct{}{}
	defer func() { <-r.storing }()
	if r.o.Ring() == nil { // a member may have acknowledged newer entries meanwhile
		r.replace(answer.entries)
		r.save()
	}
	return nil
}
