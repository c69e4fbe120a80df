package member

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"
	"time"

	"kvstore/cluster/replica/datadir"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/key"
)

// spaceTrace is the space of the system keys that hold the last trace of each member. The key has
// the id of the member, 8 bytes. The record has the id of the cluster, 8 bytes, and the trace.
const spaceTrace = 0x49

// rollback finds out whether the directory is an old state of itself, as when a snapshot of a
// volume was put back. Nothing in such a directory says so, but the other members remember how far
// the node was.
//
// About once a second, if there were writes, a node tells its witnesses and one further member its
// trace: a timestamp that every later state of its directory is beyond, by the file clock. When
// nodes connect, each asks the other for the trace that it remembers, before requests use the
// connection. A trace that is later than what the directory had at its start proves a loss. The node
// then starts again, and treats its directory as any old copy. A loss of less than the clock reserves
// ahead, two seconds, is not noticed.
//
// The start is proven when most voters have been asked, and a witness among them. Until then the
// node tells no trace, which would replace the one that could expose it.
type rollback struct {
	*shared

	// run names this run of the process. start is the time up to which the directory was complete
	// when this run began. If the runs before it were not proven, it is that of the first of them.
	run   uint64
	start hlc.Timestamp

	mu     sync.Mutex
	asked  map[ring.NodeID]bool  // guarded by mu: nodes that remember nothing later than start
	proven bool                  // guarded by mu
	told   hlc.Timestamp         // guarded by mu: the last trace that was told
	turn   int                   // guarded by mu: counts the traces that were told
	heard  map[ring.NodeID]trace // guarded by mu: the traces of others
}

// trace is how far a node was in a run of its process.
type trace struct {
	run   uint64
	at    hlc.Timestamp
	saved time.Time // when it was last stored
}

const (
	// traceSize is the length of an encoded trace: run and time, 8 bytes each, big endian.
	traceSize = 16
	// traceEvery is how often the trace of a connected node is stored. It is also stored when the
	// connection is lost.
	traceEvery = time.Minute
	// leastWitnesses is the number of witnesses of a node with few partitions, or none.
	leastWitnesses = 8
)

func (t trace) append(dst []byte) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, t.run), uint64(t.at))
}

func decodeTrace(b []byte) (t trace, err error) {
	if len(b) != traceSize {
		return t, call.ErrMalformed
	}
	return trace{run: binary.BigEndian.Uint64(b), at: hlc.Timestamp(binary.BigEndian.Uint64(b[8:]))}, nil
}

// open begins to ask about a directory in which the clock had reserved time up to reserved. A
// directory that the other replicas fill anyway is not asked about.
func (b *rollback) open(reserved hlc.Timestamp, filled bool) error {
	b.run, b.start = datadir.Random64(), reserved
	b.asked, b.heard = make(map[ring.NodeID]bool), make(map[ring.NodeID]trace)
	if b.id.Unproven != 0 {
		b.start = min(b.start, b.id.Unproven)
	}
	unproven := b.start
	if b.proven = filled; b.proven {
		b.start, unproven = hlc.MaxTimestamp, 0
	}
	if b.id.Unproven == unproven {
		return nil
	}
	b.id.Unproven = unproven
	return b.dir.SaveIdentity(*b.id)
}

// handle registers the handlers.
func (b *rollback) handle() {
	b.calls.Handle(call.Recall, b.serveRecall)
	b.calls.Handle(call.Trace, b.serveTrace)
}

// unproven returns Identity.Unproven for the next start.
func (b *rollback) unproven() hlc.Timestamp {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.proven {
		return 0
	}
	return b.start
}

// recall takes the trace of this node that another one has answered with.
func (b *rollback) recall(id ring.NodeID, answer []byte) error {
	t, err := decodeTrace(answer)
	if err != nil {
		return err
	}
	if err := b.judge(id, t); err != nil {
		return err
	}
	b.prove(id)
	return nil
}

// serveRecall takes the trace of this node that the caller remembers, and answers with the caller's.
func (b *rollback) serveRecall(_ context.Context, from ring.NodeID, body []byte) ([]byte, error) {
	t, err := decodeTrace(body)
	if err != nil {
		return nil, err
	}
	if err := b.judge(from, t); err != nil {
		return nil, err
	}
	return b.of(from).append(nil), nil
}

// judge compares what another node remembers of this one with what the directory had at its start.
func (b *rollback) judge(by ring.NodeID, t trace) error {
	if t.run == b.run || t.at <= b.start {
		return nil
	}
	err := fmt.Errorf("%w: its directory is an old state of itself, of %v at the latest, and node %s has seen it at %v",
		ErrOldPlace, hlcTime(uint64(b.start)), b.ring.Name(by), hlcTime(uint64(t.at)))
	id := *b.id
	id.Restored = true
	b.ending.succeed(id)
	b.ending.giveUp(err)
	return err
}

// prove notes that a node remembers nothing later than what the directory had at its start.
func (b *rollback) prove(by ring.NodeID) {
	r := b.ring.Load()
	b.mu.Lock()
	defer b.mu.Unlock()
	if by != b.id.Node {
		b.asked[by] = true
	}
	if b.proven || r == nil {
		return
	}
	voters, asked := r.Voters(), 1
	for _, id := range voters {
		if id != b.id.Node && b.asked[id] {
			asked++
		}
	}
	if asked <= len(voters)/2 || !b.hasAskedWitness(r) {
		return
	}
	// The file is written first. Otherwise a later start would take a trace that was told since for
	// a loss.
	id := *b.id
	id.Unproven = 0
	if err := b.dir.SaveIdentity(id); err != nil {
		b.log.Warn().Err(err).Msg("that the directory is up to date cannot be noted yet")
		return
	}
	b.proven = true
}

// witnesses returns the members that get every trace of a node. Its co-replicas are among them, because
// an old directory would harm their data first. The voters that follow it fill up to leastWitnesses.
func witnesses(r *ring.Ring, self ring.NodeID) []ring.NodeID {
	ids, voters := r.CoReplicas(self), r.Voters()
	at, _ := slices.BinarySearch(voters, self)
	for _, id := range slices.Concat(voters[at:], voters[:at]) {
		if len(ids) < leastWitnesses && id != self && !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// hasAskedWitness is also true for the only voter. The caller holds mu.
func (b *rollback) hasAskedWitness(r *ring.Ring) bool {
	return len(r.Voters()) == 1 || slices.ContainsFunc(witnesses(r, b.id.Node), func(id ring.NodeID) bool { return b.asked[id] })
}

// tell tells how far this node is, if that is news. All members hear it in turn, so that the witnesses
// by an old ring know an old directory too.
func (b *rollback) tell() {
	r := b.ring.Load()
	if r == nil {
		return
	}
	b.prove(b.id.Node) // without other voters, or when it could not be noted before
	at := b.o.Clock.Kept()
	b.mu.Lock()
	news := b.proven && at > b.told
	if news {
		b.told, b.turn = at, b.turn+1
	}
	next := r.Members[b.turn%len(r.Members)].ID
	b.mu.Unlock()
	if !news {
		return
	}
	to := witnesses(r, b.id.Node)
	if !slices.Contains(to, next) {
		to = append(to, next)
	}
	b.calls.TellAll(to, call.Trace, trace{run: b.run, at: at}.append(nil))
}

// serveTrace remembers how far another node is.
func (b *rollback) serveTrace(_ context.Context, from ring.NodeID, body []byte) ([]byte, error) {
	t, err := decodeTrace(body)
	if err != nil {
		return nil, err
	}
	b.mu.Lock()
	t.saved = b.heard[from].saved
	due := time.Since(t.saved) >= traceEvery
	if due {
		t.saved = time.Now()
	}
	b.heard[from] = t
	b.mu.Unlock()
	if due {
		b.save(from)
	}
	return nil, nil
}

// lost stores how far a node was whose connection is lost.
func (b *rollback) lost(id ring.NodeID) { b.work.TryGo(func() { b.save(id) }) }

// save stores the trace of a node. If that fails and this process ends, an old state of that node
// may not be noticed.
func (b *rollback) save(of ring.NodeID) {
	b.mu.Lock()
	t, heard := b.heard[of]
	b.mu.Unlock()
	if r := b.ring.Load(); heard && r != nil {
		if err := b.o.Store.SetOwn(traceKey(of), t.append(binary.BigEndian.AppendUint64(nil, r.ClusterID))); err != nil {
			b.log.Debug().Err(err).Str("node", b.ring.Name(of)).Msg("how far a node was cannot be stored")
		}
	}
}

// of returns the trace of a node, the zero trace if none is known. A stored trace that is lost to
// damage, or of the cluster before a restore, counts as none.
func (b *rollback) of(id ring.NodeID) trace {
	b.mu.Lock()
	t, heard := b.heard[id]
	b.mu.Unlock()
	r := b.ring.Load()
	if heard || r == nil {
		return t
	}
	stored, found, err := b.o.Store.Get(nil, traceKey(id))
	intact := err == nil && found && len(stored) == 8+traceSize
	if !intact || binary.BigEndian.Uint64(stored) != r.ClusterID {
		return t
	}
	t, _ = decodeTrace(stored[8:])
	return t
}

func traceKey(id ring.NodeID) []byte {
	return key.AppendSystem(nil, spaceTrace, binary.BigEndian.AppendUint64(nil, uint64(id)))
}
