package replica_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/key"
	"kvstore/tests/need"
)

// logModel runs the same commands on a replica that stores them directly, and on a leader with three followers.
type logModel struct {
	*testing.T
	rand *rand.Rand
	keys []replica.Key
	now  hlc.Timestamp

	direct *logNode
	// leader and peer change places. differing has other sums, and learns late of flushes and horizons. jumping leaves
	// out entries, and gets later records by repair.
	leader, peer, differing, jumping *logNode
	hasHole                          bool // of jumping

	versions map[string][]loggedVersion // by engine key
	// horizon is the time up to which tombstones may go, once all nodes have applied horizonAt.
	horizon   hlc.Timestamp
	horizonAt uint64
}

// loggedVersion is the time that the record of a key has from an index on.
type loggedVersion struct {
	index uint64
	time  hlc.Timestamp
}

func TestLogAgainstDirectStores(t *testing.T) { runLogModel(t, 0, 3) }

func TestLogAgainstDirectStoresWithManySeeds(t *testing.T) {
	need.Long(t)
	runLogModel(t, 3, 40)
}

func runLogModel(t *testing.T, from, to uint64) {
	for seed := from; seed < to; seed++ {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			m := newLogModel(t, seed)
			for range 3 {
				for range 200 {
					m.step()
				}
				m.compare()
			}
			if m.leader.Proved()+m.peer.Proved() == 0 {
				t.Error("no effect was stored on its proof")
			}
		})
	}
}

func newLogModel(t *testing.T, seed uint64) *logModel {
	m := &logModel{T: t, rand: rand.New(rand.NewPCG(seed, 1)), now: hlc.FromTime(time.Now()), direct: openDirectNode(t)}
	m.leader, m.peer, m.differing, m.jumping = openLogNode(t, 0), openLogNode(t, 0), openLogNode(t, 0), openLogNode(t, 0)
	m.versions = map[string][]loggedVersion{}
	for i := range 10 { // four in one leaf, two of them with one token
		k := keyIn(uint8(i%2), strconv.Itoa(i))
		if i < 4 {
			k.Token = ring.Token(77 + min(i, 2))
		}
		m.keys = append(m.keys, k)
		m.differing.unlogged().run(replica.Key{Token: k.Token, DB: key.Sloppy, Name: k.Name}, setTo("in the same leaf"))
	}
	return m
}

func (m *logModel) nodes() []*logNode { return []*logNode{m.leader, m.peer, m.differing, m.jumping} }

func (m *logModel) anyNode() *logNode { return m.nodes()[m.rand.IntN(4)] }

func (m *logModel) anyKey() replica.Key { return m.keys[m.rand.IntN(len(m.keys))] }

func (m *logModel) tick() hlc.Timestamp {
	m.now += hlc.FromMillis(1)
	return m.now
}

func (m *logModel) step() {
	switch n := m.rand.IntN(100); {
	case n < 51:
		m.write(m.drawRun())
	case n < 55: // a hot key
		k := m.anyKey()
		for range 8 {
			c := m.draw(k)
			m.write(func(n *logNode) outcome { return n.runTask(c) }, []replica.Key{k})
		}
	case n < 60:
		k := m.anyKey()
		m.wantOutcome(m.leader.read(k), m.direct.read(k), m.pendingOf(k))
	case n < 80:
		node := m.anyNode()
		m.apply(node, node.log.Applied()+uint64(m.rand.IntN(25)))
	case n < 83:
		m.depose()
	case n < 86:
		m.moveHorizon()
	case n < 87:
		m.flush()
	case n < 89:
		m.learnHorizons()
	case n < 93:
		if err := m.anyNode().tidy(); err != nil && err != replica.ErrPending {
			m.Fatal(err)
		}
	case n < 95:
		node := m.anyNode()
		node.must(node.store.DB.Flush())
	case n < 97:
		m.jumping.jump(m.leader)
		m.hasHole = true
	default:
		m.jumping.must(m.jumping.repair(m.leader, m.anyKey()))
	}
}

// draw returns a command. Most keys keep a type, so that collections grow.
func (m *logModel) draw(k replica.Key) command {
	r, hour := m.rand, time.Hour.Milliseconds()
	from, count := r.IntN(150), []int{1, 3, 60}[r.IntN(3)]
	deadline := m.now.Millis() + []int64{-hour, hour, 2 * hour}[r.IntN(3)]
	value := strings.Repeat("v", []int{1, 100, 3000, 70_000}[r.IntN(16)/5]) + strconv.Itoa(from)
	each := func(t vclock.Type, change func(c *collection.Copy, i int)) func(*execution) (string, bool) {
		return edit(t, func(c *collection.Copy) {
			for i := range count {
				change(c, from+i)
			}
		})
	}
	expire := func(t vclock.Type) func(*execution) (string, bool) {
		return edit(t, func(c *collection.Copy) {
			if c.Len() > 0 {
				c.Expire(deadline)
			}
		})
	}
	push := each(vclock.TypeList, func(c *collection.Copy, i int) { c.Push(i%3 == 0, member(i)) })
	pop := edit(vclock.TypeList, func(c *collection.Copy) { c.RemoveRange(0, min(count, c.Len())) })
	hset := each(vclock.TypeHash, func(c *collection.Copy, i int) { c.Put(member(i), member(from)) })
	hdel := each(vclock.TypeHash, func(c *collection.Copy, i int) { c.Remove(member(i)) })
	hexpire := each(vclock.TypeHash, func(c *collection.Copy, i int) { c.PutUntil(member(i), member(from), m.now.Millis()+hour) })
	zrem := edit(vclock.TypeSortedSet, removes(from, from+count))
	families := [][]func(*execution) (string, bool){
		{setTo(value), setUntil(value, deadline), del, get},
		{zadd(from, from+count), zadd(from, from+count), zrem, zrem, expire(vclock.TypeSortedSet)},
		{incrBy(int64(from)), incrBy(-1), setTo("7"), del},
		{push, push, pop, pop, expire(vclock.TypeList)},
		{hset, hset, hdel, hexpire, get},
	}
	family := families[int(k.Name[0])%len(families)]
	if r.IntN(8) == 0 {
		family = families[r.IntN(2)*r.IntN(len(families))]
	}
	return command{k, m.tick(), family[r.IntN(len(family))]}
}

// drawRun returns a task or a group, and its keys.
func (m *logModel) drawRun() (run func(*logNode) outcome, keys []replica.Key) {
	var commands []command
	for _, i := range m.rand.Perm(len(m.keys))[:max(1, m.rand.IntN(8)-3)] {
		keys, commands = append(keys, m.keys[i]), append(commands, m.draw(m.keys[i]))
	}
	if isLong := m.rand.IntN(4) == 0; isLong || len(commands) > 1 {
		return func(n *logNode) outcome { return n.runGroup(isLong, commands...) }, keys
	}
	return func(n *logNode) outcome { return n.runTask(commands[0]) }, keys
}

func (m *logModel) write(run func(*logNode) outcome, keys []replica.Key) {
	if m.rand.IntN(20) == 0 {
		m.leader.refusal = errors.New("refused")
		run(m.leader)
		m.leader.refusal = nil
		return
	}
	pending, before := m.pendingOf(keys...), m.leader.last()
	m.wantOutcome(run(m.leader), run(m.direct), pending)
	for _, e := range m.leader.logged(before) {
		for _, k := range keys {
			id, time := string(engineKey(k)), timeAt(m.direct, k)
			if all := m.versions[id]; time != 0 && (len(all) == 0 || all[len(all)-1].time != time) {
				m.versions[id] = append(all, loggedVersion{e.Index, time})
			}
		}
	}
}

// timeAt returns when a node's record of a key was written, or 0 if it shows none.
func timeAt(n *logNode, k replica.Key) hlc.Timestamp {
	record, err := n.Load(k)
	n.must(err)
	_, time := vclock.PeekStrict(record)
	return time
}

// pendingOf returns the last entry with one of some keys that the leader has not applied, or 0.
func (m *logModel) pendingOf(keys ...replica.Key) (index uint64) {
	for _, k := range keys {
		if all := m.versions[string(engineKey(k))]; len(all) > 0 && all[len(all)-1].index > m.leader.log.Applied() {
			index = max(index, all[len(all)-1].index)
		}
	}
	return index
}

func (m *logModel) wantOutcome(got, want outcome, pending uint64) {
	m.Helper()
	if want.pending = pending; got != want || got.err != nil {
		m.Fatalf("the leader gives\n%.300s\nwant\n%.300s", fmt.Sprint(got.err, got.pending, " ", got.reply), fmt.Sprint(want.err, want.pending, " ", want.reply))
	}
}

// apply lets a node apply the entries up to an index. Unless it leaves out entries, its store must be the state at that index.
func (m *logModel) apply(n *logNode, index uint64) {
	n.receive(m.leader)
	index = min(index, n.last())
	err := n.applyUpTo(index)
	for tries := 0; err != nil; err = n.applyUpTo(index) {
		missing, ok := errors.AsType[*replica.MissingBase](err)
		if tries++; !ok || n != m.jumping || !m.hasHole || tries > 2*len(m.keys) {
			m.Fatal(err)
		}
		if m.apply(m.leader, m.leader.last()); timeAt(m.leader, missing.Key) == 0 {
			n.log.LeaveOut(missing.Key, m.leader.last())
		}
		n.must(n.repair(m.leader, missing.Key))
	}
	for _, k := range m.keys {
		var want hlc.Timestamp
		for _, v := range m.versions[string(engineKey(k))] {
			if v.index <= n.log.Applied() {
				want = v.time
			}
		}
		got := timeAt(n, k)
		mayBeGone := want <= max(n.Horizon(k.DB), n.Collected(k.Token))
		if isRight := got == want || got == 0 && mayBeGone; !isRight && n != m.jumping {
			m.Fatalf("at index %d key %s has the time %d, want %d", n.log.Applied(), k.Name, got, want)
		}
	}
}

// depose ends a term after some runs that are never committed. The old leader keeps its earlier entries.
func (m *logModel) depose() {
	kept := m.leader.last()
	for range m.rand.IntN(6) {
		run, _ := m.drawRun()
		m.leader.must(run(m.leader).err)
	}
	m.leader.cut(kept)
	if m.rand.IntN(2) == 0 {
		m.apply(m.peer, kept)
		m.leader, m.peer = m.peer, m.leader
	}
	m.direct.term++
	m.leader.term = m.direct.term
	m.leader.append(nil)
}

// moveHorizon proposes a horizon, or agrees on the last one.
func (m *logModel) moveHorizon() {
	if m.horizonAt == 0 {
		m.horizon, m.horizonAt = m.tick(), m.leader.append(nil)
		return
	}
	for _, n := range m.nodes() {
		m.apply(n, m.horizonAt)
	}
	m.closeHole()
	for _, n := range []*logNode{m.direct, m.leader, m.peer, m.jumping} {
		n.SetDeathHorizon(0, ring.Slots-1, m.horizon)
	}
	m.horizonAt = 0
}

func (m *logModel) closeHole() {
	if m.hasHole {
		m.apply(m.peer, m.leader.last())
		m.jumping.must(m.jumping.repair(m.peer, m.keys...))
		m.apply(m.jumping, m.leader.last())
		m.hasHole = false
	}
}

// flush empties a database, while entries with its keys are under way.
func (m *logModel) flush() {
	db, at := uint8(m.rand.IntN(2)), m.tick()
	for _, n := range []*logNode{m.direct, m.leader, m.peer, m.jumping} {
		n.Flush(db, at)
	}
}

// learnHorizons brings flushes and the horizon to the node that has missed them. It counts again, as a node does then.
func (m *logModel) learnHorizons() {
	n := m.differing
	n.SetDeathHorizon(0, ring.Slots-1, m.direct.Collected(0))
	if first, second := n.Flush(0, m.direct.Horizon(0)), n.Flush(1, m.direct.Horizon(1)); !first && !second {
		return
	}
	slots, end := n.StartCount()
	defer end()
	for _, slot := range slots {
		_, _, err := n.CountSlot(slot)
		n.must(err)
	}
}

// compare ends all that is under way, and compares the nodes.
func (m *logModel) compare() {
	m.learnHorizons()
	for _, n := range m.nodes() {
		m.apply(n, m.leader.last())
	}
	m.closeHole()
	for _, n := range slices.Concat(m.nodes(), []*logNode{m.direct}) {
		if n.must(n.tidy()); n.log != nil && n.log.OverlayBytes() != 0 {
			m.Errorf("an empty overlay has %d bytes", n.log.OverlayBytes())
		}
	}
	wantSame(m.direct, m.nodes()...)
}
