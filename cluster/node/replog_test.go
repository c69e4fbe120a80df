package node

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"kvstore/cluster/replica"
	"kvstore/cluster/replog"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/config/profile"
	"kvstore/storage"
	"kvstore/tests/need"
)

// logFleet is a fleet with a replicated log. Its writes use that log directly.
type logFleet struct {
	*fleet
	t      *testing.T
	isDown []bool
}

func openLogFleet(t *testing.T, size int, changes ...func(*Options)) *logFleet {
	f := &logFleet{&fleet{t: t, nodes: make([]*Node, size), o: namedNodes(t, size)}, t, make([]bool, size)}
	for i := range f.o {
		o := &f.o[i]
		o.Partitions, o.Profile.Own, o.Storage.Fsync = 1, profile.Redis, storage.SyncAlways
		o.Replication.N = size
		for _, change := range changes {
			change(o)
		}
		f.open(i)
		t.Cleanup(func() { f.shut(i) })
	}
	soon(t, "one cluster", f.whole)
	for i, n := range f.nodes {
		f.o[i].RPC = n.Self().RPC
	}
	return f
}

func (f *logFleet) stop(i int)  { f.shut(i); f.isDown[i] = true }
func (f *logFleet) start(i int) { f.open(i); f.isDown[i] = false }

// leader asks for an election, as a request does, and returns the node that serves.
func (f *logFleet) leader() (leader int) {
	f.t.Helper()
	soon(f.t, "a leader", func() bool {
		for i, n := range f.nodes {
			if f.isDown[i] {
				continue
			}
			if leader = i; n.Logs.Of(0).Status().IsServing {
				return true
			}
			n.Coordination.Leaders.Want(0, 0)
		}
		return false
	})
	return leader
}

// loggedSet is a SET as a logged task.
type loggedSet struct {
	replog.Run
	n     *Node
	term  vclock.Term
	key   replica.Key
	value string
	done  chan error
}

func (w *loggedSet) Key() replica.Key { return w.key }
func (w *loggedSet) Keep()            {}
func (w *loggedSet) Done(err error)   { w.done <- err }

func (w *loggedSet) Apply(s *replica.Scratch) ([]byte, error) {
	now, err := w.n.clock.After(s.Object.Time())
	if err != nil {
		return nil, err
	}
	dot := vclock.Dot{Node: vclock.Incarnation(w.n.id.Incarnation), Time: now}
	if _, err := s.Object.Update(dot, nil, vclock.Sibling{Kind: vclock.String, Value: []byte(w.value)}); err != nil {
		return nil, err
	}
	s.Object.Term = w.term
	return w.n.Replica.Encode(s, w.key, &s.Object)
}

func keyOf(name string) replica.Key {
	return replica.Key{Token: ring.TokenOf(0, []byte(name)), Name: []byte(name)}
}

// set writes a key at the leader, until that is committed.
func (f *logFleet) set(name, value string) {
	f.t.Helper()
	ctx, cancel := context.WithTimeout(f.t.Context(), time.Minute)
	defer cancel()
	soon(f.t, "a commit", func() bool {
		n := f.nodes[f.leader()]
		l := n.Logs.Of(0)
		w := &loggedSet{n: n, term: l.Status().Term, key: keyOf(name), value: value, done: make(chan error, 1)}
		var err error
		if w.Run, err = l.Admit(w.term, 1); err != nil {
			return false
		}
		n.Replica.Do(w)
		return <-w.done == nil && l.Wait(ctx, w.Mark(0)) == replog.Done
	})
}

func (f *logFleet) setMany(prefix string, count int) {
	f.t.Helper()
	for i := range count {
		f.set(fmt.Sprint(prefix, i), "value")
	}
}

// expectEqual waits until all running nodes have applied the whole log, and compares their sums and counts.
func (f *logFleet) expectEqual(keys int64) {
	f.t.Helper()
	var sums []uint64
	for i, n := range f.nodes {
		if f.isDown[i] {
			continue
		}
		soon(f.t, "a node to catch up", func() bool {
			f.leader()
			m, err := n.Logs.Of(0).Sync()
			return err == nil && n.Logs.Of(0).Wait(f.t.Context(), m) == replog.Done
		})
		sums = append(sums, n.Storage.Sum(0, storage.SumLeaves))
		var held int64
		soon(f.t, "a node to count its keys", func() (isKnown bool) {
			held, isKnown = n.Keyspace.Held(f.t.Context(), 0, ring.Slots-1)
			return isKnown
		})
		if held != keys {
			f.t.Errorf("%s counts %d keys, want %d", n.o.Name, held, keys)
		}
	}
	if len(slices.Compact(sums)) != 1 {
		f.t.Errorf("the sums differ: %x", sums)
	}
}

func TestReplicatedLogOutlastsRestarts(t *testing.T) {
	need.Long(t)
	t.Parallel()
	for _, policy := range []storage.SyncPolicy{storage.SyncAlways, storage.SyncNever} {
		t.Run(fmt.Sprint(policy), func(t *testing.T) {
			t.Parallel()
			f := openLogFleet(t, 3, func(o *Options) { o.Storage.Fsync = policy })
			f.setMany("first", 50)
			f.set("large", string(make([]byte, 3<<20)))
			f.expectEqual(51)

			follower := (f.leader() + 1) % 3
			f.stop(follower)
			f.setMany("second", 50)
			f.start(follower)
			f.expectEqual(101)

			leader := f.leader()
			f.stop(leader)
			f.setMany("third", 50)
			f.start(leader)
			f.expectEqual(151)

			for i := range f.nodes {
				f.stop(i)
			}
			for i := range f.nodes {
				f.start(i)
			}
			f.set("last", "value")
			f.expectEqual(152)
		})
	}
}

func TestReplicatedLogOfTwoNodes(t *testing.T) {
	t.Parallel()
	f := openLogFleet(t, 2)
	f.setMany("first", 10)
	f.stop(0)
	f.start(0)
	f.setMany("second", 10)
	f.expectEqual(20)
}
