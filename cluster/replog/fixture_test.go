package replog_test

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/flush"
	"kvstore/cluster/internal/work"
	"kvstore/cluster/raft"
	"kvstore/cluster/replica"
	"kvstore/cluster/replica/engine"
	"kvstore/cluster/replog"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage"
	"kvstore/storage/key"
	"kvstore/storage/vfs"
)

// partition is not 0, so that a test notices where the number is missing.
const partition, partitions = 5, 8

// cluster is some replicas with real engines, in a bubble of synctest. The test elects their leaders.
type cluster struct {
	*testing.T
	settings
	machines []*machine
	id       uint64
	term     vclock.Term
	target   raft.Target

	comparesNot                       atomic.Bool
	wholeComparisons, comparedRecords atomic.Int64
}

type settings struct {
	size     int
	isLazy   bool
	distance time.Duration // as the transport reports it
	limits   replog.Limits
}

// machine is what outlasts a process.
type machine struct {
	c           *cluster
	id          ring.NodeID
	disk        *vfs.Mem
	incarnation uint64
	isEmptied   bool

	process  atomic.Pointer[process] // nil while it is down
	isCutOff atomic.Bool
	// loses drops a message that the machine sends, if it is set.
	loses      atomic.Pointer[func(to ring.NodeID, m *wire.Message) bool]
	flushTakes atomic.Int64 // a time.Duration
	isFull     atomic.Bool  // the disk takes no byte, not even from its reserve

	messages, flushes, wants, errorsLogged atomic.Int64
}

// process is a node, as far as a log needs one.
type process struct {
	*machine
	*replog.Log
	logs             replog.Set
	db               *storage.DB
	replica          *replica.Replica
	flusher          *flush.Flusher
	clock            *hlc.Clock
	work             *work.Group
	opened           atomic.Pointer[replog.Log]
	tenure, promised atomic.Uint32
	inbox            chan packet

	mu     sync.Mutex
	outbox []packet                 // guarded by mu
	later  map[ring.NodeID][]packet // guarded by mu
}

type packet struct {
	from ring.NodeID
	to   *process
	m    wire.Message
}

// runCluster runs a test on a cluster whose first machine leads.
func runCluster(t *testing.T, s settings, test func(c *cluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{T: t, settings: s}
		for i := range cmp.Or(s.size, 3) {
			c.machines = append(c.machines, &machine{c: c, id: ring.NodeID(i + 1), disk: vfs.NewMem()})
			c.target.Replicas = append(c.target.Replicas, ring.NodeID(i+1))
		}
		c.target.Partitions = partitions
		c.target.IsInCluster = func(ring.NodeID) bool { return true }
		for _, m := range c.machines {
			m.start()
			defer m.kill()
		}
		c.elect(0)
		test(c)
	})
}

func (c *cluster) at(i int) *process { return c.machines[i].process.Load() }

func (c *cluster) must(err error) {
	if c.Helper(); err != nil {
		c.Fatal(err)
	}
}

// settle gives all replicas the time to repeat what was lost.
func settle() {
	time.Sleep(5 * time.Second)
	synctest.Wait()
}

// appoint gives a machine the next tenure. An earlier leader keeps its own.
func (c *cluster) appoint(i int) *process {
	c.term++
	p := c.at(i)
	p.tenure.Store(uint32(c.term))
	p.endTurn()
	return p
}

func (c *cluster) elect(i int) *process {
	c.Helper()
	p := c.appoint(i)
	if settle(); !p.Status().IsServing {
		c.Fatalf("machine %d does not serve: %+v", i, p.Status())
	}
	return p
}

func (m *machine) start() {
	c := m.c
	c.Helper()
	policy := storage.SyncAlways
	if c.isLazy {
		policy = storage.SyncNever
	}
	db, err := storage.Open("data", storage.Options{
		FS: &vfs.Faulty{FS: m.disk.View(), Inject: m.inject}, Fsync: policy, Logger: zerolog.Nop(), MemtableSize: 1 << 20, CacheSize: 1 << 20,
	})
	c.must(err)
	p := &process{machine: m, db: db, clock: hlc.New(hlc.Options{}), work: work.NewGroup(func() {}), inbox: make(chan packet, 1<<14)}
	p.later = make(map[ring.NodeID][]packet)
	p.replica = replica.New(engine.Store{DB: db}, replica.Options{Workers: 1, Corrupt: engine.IsDamage})
	p.flusher = flush.New(flushedLog{db}, !c.isLazy)
	options := replog.Options{
		Self: m.id, Target: c.target, DB: db, Replica: p.replica, Flusher: p.flusher,
		Cluster: c.id, Incarnation: m.incarnation, IsOriginal: !m.isEmptied, Transport: p, Stores: p, Tenures: p, Clock: p.clock, Replied: func(replog.Signature) {}, EndTurn: p.endTurn,
		Limits: c.limits, Work: p.work, Logger: zerolog.New(m).Level(zerolog.ErrorLevel),
	}
	c.must(p.logs.Follow(partitions, func(n ring.Partition) replog.Options {
		options.Partition, options.IsDue = n, n == partition
		return options
	}))
	p.logs.Adopted(partitions)
	m.isEmptied, p.Log = false, p.logs.Of(partition)
	p.opened.Store(p.Log)
	m.process.Store(p)
	p.work.Go(func() { p.flusher.Run(p.work.Done(), p.endTurn) })
	p.work.Go(p.receive)
}

// Write takes a line of the log.
func (m *machine) Write(line []byte) (int, error) {
	m.errorsLogged.Add(1)
	return len(line), nil
}

func (m *machine) inject(op vfs.Op, _ string) error {
	if op == vfs.OpWrite && m.isFull.Load() {
		return syscall.ENOSPC
	}
	if op == vfs.OpSync {
		m.flushes.Add(1)
		time.Sleep(time.Duration(m.flushTakes.Load()))
	}
	return nil
}

// kill ends the process, and cutPower the machine too.
func (m *machine) kill() { m.end(m.disk.Kill) }

func (m *machine) cutPower(r *rand.Rand) {
	m.end(func() { m.disk.Crash(r) })
	m.incarnation++
}

func (m *machine) end(disk func()) {
	p := m.process.Swap(nil)
	if p == nil {
		return
	}
	disk()
	p.work.Cancel()
	p.work.Wait()
	p.replica.Close()
	_ = p.db.Close() // its disk is gone
	for _, other := range m.c.machines {
		if q := other.process.Load(); q != nil {
			q.Disconnected(m.id)
			q.endTurn()
		}
	}
}

func (p *process) Tenure(ring.Partition) vclock.Term { return vclock.Term(p.tenure.Load()) }

func (p *process) EndTenure(_ ring.Partition, term vclock.Term) {
	p.tenure.CompareAndSwap(uint32(term), 0)
}

func (p *process) Promise(_ ring.Partition, term vclock.Term) error {
	p.promised.Store(uint32(term))
	return nil
}

func (p *process) Reaches(ring.NodeID) bool { return true }

func (p *process) Distance(ring.NodeID) time.Duration { return p.c.distance }

func (*process) DistantCentre(ring.NodeID) string { return "" }

var errUnreachable = errors.New("unreachable")

func (p *process) Send(to ring.NodeID, m *wire.Message) error {
	if len(wire.Append(nil, m)) > wire.PacketTarget {
		p.c.Error("later messages could overtake this one")
	}
	receiver := p.c.machines[to-1].process.Load()
	if receiver == nil {
		return errUnreachable
	}
	p.messages.Add(1)
	if loses := p.loses.Load(); p.isCutOff.Load() || receiver.isCutOff.Load() || loses != nil && (*loses)(to, m) {
		return nil
	}
	sent := packet{p.id, receiver, *m}
	sent.m.Body = bytes.Clone(m.Body)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.later[to] = append(p.later[to], sent); m.Flags&wire.Later == 0 {
		p.hurry(to)
	}
	return nil
}

// laterWithin is how long a message with the flag wire.Later waits for another one.
const laterWithin = 30 * time.Millisecond

// hurry has the next turn send all messages for a machine. The caller holds mu.
func (p *process) hurry(to ring.NodeID) {
	p.outbox = append(p.outbox, p.later[to]...)
	delete(p.later, to)
}

func (p *process) hurryAll() {
	p.mu.Lock()
	for _, m := range p.c.machines {
		p.hurry(m.id)
	}
	p.mu.Unlock()
	p.endTurn()
}

func (p *process) endTurn() {
	for l := p.opened.Load(); l != nil && l.EndTurn(false).HasEndedWaits; {
	}
	p.mu.Lock()
	if len(p.outbox) > 0 && p.db.WriteLog() == nil {
		for _, sent := range p.outbox {
			select {
			case sent.to.inbox <- sent:
			default:
			}
		}
	}
	p.outbox = nil
	p.mu.Unlock()
	p.flusher.EndTurn()
}

func (p *process) receive() {
	ticker := time.NewTicker(laterWithin)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			p.hurryAll()
		case <-p.work.Done():
			return
		case got := <-p.inbox:
			if err := errors.Join(p.clock.Observe(hlc.Timestamp(got.m.Now)), p.Receive(got.from, &got.m)); err != nil {
				p.c.Error(err)
			}
			if clear(got.m.Body); len(p.inbox) == 0 { // a transport uses that memory again
				p.endTurn()
			}
		}
	}
}

// flushedLog implements flush.Log.
type flushedLog struct{ *storage.DB }

func (l flushedLog) Appended() uint64                   { return uint64(l.DB.Appended()) }
func (l flushedLog) Durable() uint64                    { return uint64(l.DB.Durable()) }
func (l flushedLog) LastWrite(token uint64) uint64      { return uint64(l.DB.LastWrite(token)) }
func (l flushedLog) SyncTo(to uint64, done func(error)) { l.DB.SyncTo(storage.LSN(to), done) }
func (l flushedLog) NoteRefused(error)                  {}

func keyOf(name string) replica.Key {
	return replica.Key{Token: ring.TokenOf(0, []byte(name)), Name: []byte(name)}
}

// command is a SET, or a GET if it has no value.
type command struct {
	signatures replog.Signatures
	replog.Run
	p     *process
	term  vclock.Term
	key   replica.Key
	value string

	saw     string
	pending uint64
	done    chan error
}

func (w *command) Key() replica.Key { return w.key }
func (w *command) Keep()            {}
func (w *command) Done(err error)   { w.done <- err }

func (w *command) Apply(s *replica.Scratch) ([]byte, error) {
	if w.saw, w.pending = string(s.Object.Value(0, nil).Data), s.Pending(); w.value == "" {
		return nil, nil
	}
	now, err := w.p.clock.After(s.Object.Time())
	if err != nil {
		return nil, err
	}
	dot := vclock.Dot{Node: vclock.Incarnation(w.term), Time: now}
	if _, err := s.Object.Update(dot, nil, vclock.Sibling{Kind: vclock.String, Value: []byte(w.value)}); err != nil {
		return nil, err
	}
	s.Object.Term = w.term
	return w.p.replica.Encode(s, w.key, &s.Object)
}

func (w *command) Prepare(payload []byte) { w.Run.Prepare(&w.signatures, payload) }

func (w *command) Propose(payload []byte) (uint64, error) {
	return w.ProposeSigned(&w.signatures, payload)
}

// run runs a command, and returns the value that it has seen. It does not end the turn.
func (p *process) run(name, value string, signs ...replog.Signature) (saw string, _ replog.Mark, err error) {
	w := &command{p: p, term: p.Status().Term, key: keyOf(name), value: value, done: make(chan error, 1)}
	for _, s := range signs {
		w.signatures.Add(s)
	}
	if w.Run, err = p.Admit(w.term, partitions); err != nil {
		return "", replog.Mark{}, err
	}
	p.replica.Do(w)
	if err := <-w.done; err != nil {
		return "", replog.Mark{}, err
	}
	return w.saw, w.Mark(w.pending), nil
}

func (p *process) propose(name, value string) replog.Mark {
	p.c.Helper()
	_, m, err := p.run(name, value)
	p.c.must(err)
	return m
}

// outcome waits for a mark, for a minute.
func (p *process) outcome(m replog.Mark) replog.Outcome {
	ctx, cancel := context.WithTimeout(p.work.Context(), time.Minute)
	defer cancel()
	return p.Wait(ctx, m)
}

func (p *process) expect(m replog.Mark, want replog.Outcome) {
	p.c.Helper()
	if got := p.outcome(m); got != want {
		p.c.Fatalf("the outcome at machine %d is %d, want %d", p.id-1, got, want)
	}
}

func (p *process) set(name, value string) {
	p.c.Helper()
	p.expect(p.propose(name, value), replog.Done)
}

func (p *process) setMany(prefix string, count, size int) {
	p.c.Helper()
	for i := range count {
		p.set(fmt.Sprint(prefix, i), strings.Repeat("v", size))
		synctest.Wait()
	}
}

// holdKey keeps the applier from a key, as a long task does.
func (p *process) holdKey(name string) (release func()) {
	g := p.replica.NewGroup()
	g.LockLong(1, func(int) ring.Token { return keyOf(name).Token })
	return g.Unlock
}

// stored returns a value of the store.
func (p *process) stored(name string) string {
	record, err := p.replica.Load(keyOf(name))
	p.c.must(err)
	if len(record) == 0 {
		return ""
	}
	var o vclock.Object
	p.c.must(o.Decode(record))
	return string(o.Value(0, nil).Data)
}

// contents describes the records of the store, and their sum.
func (p *process) contents() (text string, records int) {
	var all bytes.Buffer
	p.c.must(engine.Store{DB: p.db}.ScanAll(key.AppendToken(nil, 0), key.AppendToken(nil, uint64(ring.TokenEnd)), func(k, record []byte) bool {
		all.Write(k)
		all.Write(record)
		records++
		return true
	}))
	return fmt.Sprint(p.db.Sum(0, storage.SumLeaves), all.String()), records
}

// expectEqual demands that all running replicas soon have the same records, no hole, and nothing in their overlays.
func (c *cluster) expectEqual(records int) {
	c.Helper()
	settle()
	first := ""
	for i := range c.machines {
		p := c.at(i)
		if p == nil {
			continue
		}
		text, count := p.contents()
		if first = cmp.Or(first, text); text != first || count != records {
			c.Errorf("machine %d has %d records, want %d; equal to the first: %t", i, count, records, text == first)
		}
		if at := p.Progress(); p.Status().HasHole || at != (replog.Progress{Commit: at.Applied, Applied: at.Applied, Reflects: at.Reflects, Losses: at.Losses, Votes: true, IsOnTarget: true, TailBytes: at.TailBytes, KeepsMissed: at.KeepsMissed}) {
			c.Errorf("machine %d is at %+v, with %+v", i, at, p.Status())
		}
	}
}

// recorder is a replog.Waiter.
type recorder struct {
	mu       sync.Mutex
	outcomes []string // guarded by mu
}

func (r *recorder) Decided(id uint64, o replog.Outcome) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.outcomes = append(r.outcomes, fmt.Sprint(id, [...]string{" pending", " done", " void"}[o]))
}

// take returns the outcomes since the last call, once all goroutines wait.
func (r *recorder) take() string {
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	text := strings.Join(r.outcomes, ", ")
	r.outcomes = nil
	return text
}
