package handoff

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/hints"
	"kvstore/cluster/internal/pace"
	"kvstore/cluster/internal/work"
	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/replica/engine"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
	"kvstore/cluster/rpc/call"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage"
	"kvstore/storage/key"
	"kvstore/storage/vfs"
)

const self = ring.NodeID(1)

// world is node 1 of five, three of which hold each key. The test decides what the others do.
type world struct {
	*Handoff
	t       *testing.T
	ring    *ring.Ring
	db      *storage.DB
	replica *replica.Replica
	prompt  map[ring.NodeID]bool // the nodes that answer promptly
	filling bool                 // the copies of node 1 are being filled
	hinting sync.Mutex
	within  []time.Duration // the time that each batch was given
}

func newWorld(t *testing.T, change ...func(*Options)) *world {
	t.Helper()
	var members []ring.Member
	for id := self; id <= 5; id++ {
		members = append(members, ring.Member{ID: id, Name: fmt.Sprint("n", id), DC: "dc1", Rack: "rack1", Weight: 1, Incarnation: uint64(id)})
	}
	r, _, err := ring.Build(nil, members, ring.Options{ClusterID: 1, ClusterName: "test", Partitions: 16, N: 3})
	if err != nil {
		t.Fatal(err)
	}
	db, err := storage.Open("data", storage.Options{FS: vfs.NewMem(), Logger: zerolog.Nop()})
	if err != nil {
		t.Fatal(err)
	}
	w := &world{t: t, ring: r, db: db, replica: replica.New(engine.Store{DB: db}, replica.Options{Corrupt: engine.IsDamage}), prompt: map[ring.NodeID]bool{}}
	current := func() *ring.Ring { return r }
	group := work.NewGroup(func() {})
	calls := call.New(call.Options{Self: self, Clock: hlc.New(hlc.Options{}), Ring: current, Name: ring.NodeID.String, EndTurn: func() {}, Work: group})
	calls.SetTransport(w)
	o := Options{
		Self: self, Ring: current, Store: engine.Store{DB: db}, Replica: w.replica, Now: time.Now,
		Commit: db.Commit, EndTurn: func() { _ = db.Commit() }, Pacer: pace.Idle(),
		Prompt:  func(id ring.NodeID) bool { return id == self || w.prompt[id] },
		Updated: func(ring.NodeID) {}, Calls: calls, Work: group, Logger: zerolog.Nop(),
	}
	for _, fn := range change {
		fn(&o)
	}
	w.Handoff = New(o)
	w.SetRequests(w)
	t.Cleanup(func() {
		group.Cancel()
		group.Wait()
		w.replica.Close()
		if err := db.Close(); err != nil {
			t.Error(err)
		}
	})
	<-w.Counted()
	return w
}

// Merge implements Requests.
func (w *world) Merge(k replica.Key, object []byte, done func(error)) {
	if object[0] == 0xff {
		done(op.ErrCorrupt)
		return
	}
	w.store(k, object)
	done(nil)
}

// Hint implements Requests.
func (w *world) Hint(target ring.NodeID, k replica.Key, _ int, done func(bool)) {
	w.hinting.Lock()
	defer w.hinting.Unlock()
	w.missed(k, target)
	done(true)
}

// Filled implements Requests.
func (w *world) Filled(ring.Token) bool { return !w.filling }

// NoteLostRecord implements Requests.
func (w *world) NoteLostRecord(ring.Token) {}

// Send implements call.Transport. Nothing arrives.
func (w *world) Send(_ ring.NodeID, _ rpc.Class, m *wire.Message) error {
	w.within = append(w.within, m.Timeout)
	return rpc.ErrUnreachable
}

// Call implements call.Transport.
func (w *world) Call(context.Context, string, *wire.Message) (*wire.Message, error) {
	return nil, rpc.ErrUnreachable
}

// Connected implements call.Transport.
func (w *world) Connected(id ring.NodeID) bool { return w.prompt[id] }

// Speaks implements call.Transport.
func (w *world) Speaks(ring.NodeID) uint16 { return rpc.Newest }

// key returns a key that node 1 replicates, or that it does not.
func (w *world) key(prefix string, replicates bool) replica.Key {
	for i := 0; ; i++ {
		name := fmt.Appendf(nil, "%s%d", prefix, i)
		if t := ring.TokenOf(0, name); w.ring.Holds(w.ring.PartitionOf(t), self) == replicates {
			return replica.Key{Token: t, Name: name}
		}
	}
}

// replicas returns the other replicas of a key.
func (w *world) replicas(k replica.Key) []ring.NodeID {
	return slices.DeleteFunc(slices.Clone(w.ring.Replicas(w.ring.PartitionOf(k.Token))), func(id ring.NodeID) bool { return id == self })
}

func record(k replica.Key) []byte { return key.AppendUser(nil, uint64(k.Token), k.DB, k.Name) }

func (w *world) store(k replica.Key, object []byte) {
	w.t.Helper()
	if _, err := w.db.Set(record(k), object); err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) holds(k replica.Key) bool {
	w.t.Helper()
	_, found, err := w.db.Get(nil, record(k))
	if err != nil {
		w.t.Fatal(err)
	}
	return found
}

// missed keeps a hint of a key for a node.
func (w *world) missed(k replica.Key, target ring.NodeID) {
	w.t.Helper()
	ran, err := w.replica.TryBeside(k, func(beside []replica.Record) []replica.Record {
		beside, _ = w.hints.Add(beside, target, k, 10)
		return beside
	})
	if !ran || err != nil {
		w.t.Fatal(ran, err)
	}
}

// arrived returns the only hint of a target, whose object has arrived there.
func (w *world) arrived(k replica.Key, target ring.NodeID) hints.Done {
	w.t.Helper()
	page, _, err := w.hints.Page(target, nil, 10)
	if err != nil || len(page) != 1 {
		w.t.Fatalf("%d hints for %v, %v", len(page), target, err)
	}
	object, err := w.replica.Load(k)
	if err != nil {
		w.t.Fatal(err)
	}
	return hints.Done{Hint: page[0], Object: object, Adds: w.hints.Adds(target)}
}

// object returns an object of one value, written at a time that its length says.
func object(t *testing.T, value string) []byte {
	t.Helper()
	var o vclock.Object
	dot := vclock.Dot{Node: 1, Time: hlc.Timestamp(1 + len(value))}
	if _, err := o.Update(dot, nil, vclock.Sibling{Kind: vclock.String, Value: []byte(value)}); err != nil {
		t.Fatal(err)
	}
	return o.Append(nil)
}
