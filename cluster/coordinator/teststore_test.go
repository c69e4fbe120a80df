package coordinator

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
)

const diskTime = 5 * time.Millisecond

// memStore is a replica.Store in a map.
type memStore struct {
	mu       sync.Mutex
	records  map[string][]byte // guarded by mu
	writeErr error             // guarded by mu: returned by Set and Apply
	// refusesGrowth makes WriteError and Apply answer as a full disk with a reserve does.
	refusesGrowth bool
	batches       int             // guarded by mu: calls of Apply
	noHints       bool            // guarded by mu: there is no room for hints
	uncached      bool            // guarded by mu: TryGet would need the disk
	cold          map[string]bool // guarded by mu: the same for these keys, until a Get of diskTime
	nextTryErr    error           // guarded by mu: returned by one TryGet
	gate          chan struct{}   // guarded by mu: if not nil, Get waits until it is closed

	announced atomic.Int64 // keys, by Prefetch and PrefetchOne
}

func (m *memStore) Prefetch(tokens []uint64) { m.announced.Add(int64(len(tokens))) }
func (m *memStore) PrefetchOne(uint64)       { m.announced.Add(1) }

func (m *memStore) Get(dst, key []byte) ([]byte, bool, error) {
	m.mu.Lock()
	gate, isCold := m.gate, m.cold[string(key)]
	m.mu.Unlock()
	if isCold {
		time.Sleep(diskTime)
	}
	if gate != nil {
		<-gate
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.cold, string(key))
	v, ok := m.records[string(key)]
	return append(dst, v...), ok, nil
}

func (m *memStore) TryGet(dst, key []byte) ([]byte, bool, bool, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.nextTryErr; err != nil {
		m.nextTryErr = nil
		return dst, false, true, err
	}
	if m.uncached || m.cold[string(key)] {
		return dst, false, false, nil
	}
	v, ok := m.records[string(key)]
	return append(dst, v...), ok, true, nil
}

func (m *memStore) Set(key, value []byte, _ uint64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.writeErr != nil {
		return m.writeErr
	}
	m.records[string(key)] = slices.Clone(value)
	return nil
}

func (m *memStore) Apply(c *replica.Change) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.writeErr != nil {
		return m.writeErr
	}
	for c := c; m.refusesGrowth && c != nil; c = c.Next {
		if o := new(vclock.Object); o.Decode(c.Value) == nil && !replica.Frees(m.records[string(c.Key)], o) {
			return op.ErrFull
		}
	}
	for m.batches++; c != nil; c = c.Next {
		for _, r := range append(c.Beside, replica.Record{Key: c.Key, Value: c.Value}) {
			switch {
			case r.Value != nil:
				m.records[string(r.Key)] = slices.Clone(r.Value)
			case c.Remove || string(r.Key) != string(c.Key):
				delete(m.records, string(r.Key))
			}
		}
	}
	return nil
}

func (m *memStore) Delete(key []byte, _ uint64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.records, string(key))
	return nil
}

func (m *memStore) Scan([]byte, []byte, func(key, value []byte) bool) error { return nil }

func (m *memStore) ScanAll(lower, upper []byte, fn func(key, value []byte) bool) error {
	return m.Scan(lower, upper, fn)
}

func (m *memStore) Snapshot() replica.Snapshot { return m.clone() }

func (m *memStore) clone() *memStore {
	m.mu.Lock()
	defer m.mu.Unlock()
	return &memStore{records: maps.Clone(m.records)}
}

func (m *memStore) Close() {}

func (m *memStore) WriteError(frees bool) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.refusesGrowth && !frees {
		return op.ErrFull
	}
	return m.writeErr
}

func (m *memStore) failWrites(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.writeErr = err
}

// storedHints keeps hints among the records of a node, as the real store does.
type storedHints struct{ store *memStore }

func hintName(target ring.NodeID, key string) string {
	return fmt.Sprintf("hint for %v: %s", target, key)
}

func (h storedHints) Add(beside []replica.Record, target ring.NodeID, k replica.Key, _ int) ([]replica.Record, bool) {
	h.store.mu.Lock()
	defer h.store.mu.Unlock()
	if h.store.noHints {
		return beside, false
	}
	name := hintName(target, string(k.Name))
	if _, found := h.store.records[name]; found {
		return beside, true
	}
	return append(beside, replica.Record{Key: []byte(name), Value: []byte("hint")}), true
}

func (storedHints) Undo(ring.NodeID) {}

// hintTargets returns the nodes for which a node keeps a hint of a key.
func (n *testNode) hintTargets(key string) (targets []ring.NodeID) {
	n.store.mu.Lock()
	defer n.store.mu.Unlock()
	for id := range n.cluster.nodes {
		if _, found := n.store.records[hintName(id, key)]; found {
			targets = append(targets, id)
		}
	}
	slices.Sort(targets)
	return targets
}

// hasRecord reports whether a node has a record of a key.
func (n *testNode) hasRecord(key string) bool {
	n.store.mu.Lock()
	defer n.store.mu.Unlock()
	for name := range n.store.records {
		if !strings.HasPrefix(name, "hint") && strings.Contains(name, key) {
			return true
		}
	}
	return false
}

// values returns the values of all siblings that a node holds of a key.
func (n *testNode) values(key string) (out []string) {
	n.store.mu.Lock()
	defer n.store.mu.Unlock()
	for name, record := range n.store.records {
		var o vclock.Object
		if strings.HasPrefix(name, "hint") || !strings.Contains(name, key) {
			continue
		}
		if err := o.Decode(record); err != nil {
			n.cluster.t.Error(err)
		}
		for _, s := range o.Siblings {
			out = append(out, string(s.Value))
		}
	}
	return out
}

// clearStore removes all records of a node.
func (n *testNode) clearStore() {
	n.store.mu.Lock()
	defer n.store.mu.Unlock()
	clear(n.store.records)
}

// object returns the object that a node holds of a key.
func (n *testNode) object(key string) *vclock.Object {
	n.store.mu.Lock()
	defer n.store.mu.Unlock()
	o := new(vclock.Object)
	for name, record := range n.store.records {
		if strings.HasPrefix(name, "hint") || !strings.Contains(name, key) {
			continue
		}
		if err := o.Decode(record); err != nil {
			n.cluster.t.Fatal(err)
		}
	}
	return o
}

// loseCopies removes all records of a node, which knows that they are lost.
func (n *testNode) loseCopies() {
	n.store.mu.Lock()
	clear(n.store.records)
	n.store.mu.Unlock()
	for p := range n.cluster.ring.Q {
		n.node.SetFilled(ring.Partition(p), false)
	}
}

// damageRecords makes all records of a node unreadable.
func (n *testNode) damageRecords() {
	n.store.mu.Lock()
	defer n.store.mu.Unlock()
	for name := range n.store.records {
		n.store.records[name] = []byte{0xff, 0xff}
	}
}

// allReadable reports whether all records of a node can be read.
func (n *testNode) allReadable() bool {
	n.store.mu.Lock()
	defer n.store.mu.Unlock()
	var o vclock.Object
	for _, record := range n.store.records {
		if o.Decode(record) != nil {
			return false
		}
	}
	return true
}

// hangDisk makes a node's disk hang until release is called.
func (n *testNode) hangDisk() (release func()) {
	gate := make(chan struct{})
	n.store.mu.Lock()
	defer n.store.mu.Unlock()
	n.store.uncached, n.store.gate = true, gate
	return func() {
		n.store.mu.Lock()
		n.store.uncached = false
		n.store.mu.Unlock()
		close(gate)
	}
}

// record returns the stored record of a node that holds a single key.
func (n *testNode) record() []byte {
	n.store.mu.Lock()
	defer n.store.mu.Unlock()
	for name, r := range n.store.records {
		if !strings.HasPrefix(name, "hint") {
			return append([]byte(nil), r...)
		}
	}
	return nil
}
