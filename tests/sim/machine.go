package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/member"
	"kvstore/cluster/node"
	"kvstore/cluster/op"
	"kvstore/cluster/replog"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
	stored "kvstore/config/profile"
	"kvstore/storage/vfs"
)

// machine is one computer: a disk that persists, and processes that start and end. Only events of
// the loop may use it.
type machine struct {
	w          *World
	index      int
	disk       *vfs.Mem
	cache      pageCache
	cpu        processor
	boots      int                      // number of power losses; part of the boot ID
	emptyDisks atomic.Uint64            // how many its nodes have found; see nextID
	offset     atomic.Int64             // see skew
	slowSyncs  atomic.Pointer[slowness] // nil while the disk has never been ill
	slowLog    atomic.Pointer[slowness] // of the flushes of the log alone
	isDiskEven atomic.Bool              // its flushes take as long as those of all others; see flushLog
	slowWork   atomic.Int64             // the time that long work on a collection takes between two yields
	stepped    atomic.Int64             // is added to the skew; see ClockStep
	clockNoted time.Time                // see noteClock
	normalSkew time.Duration            // the skew while no fault affects the clock
	rand       *rand.Rand               // draws the unsynced writes that a power loss destroys

	process   *process    // nil while the machine is down
	nodeID    ring.NodeID // ID of its node, once the node has opened
	excluded  ring.NodeID // ID of its last node that a forced recovery has excluded
	starts    int
	ended     *node.Node // of the last process, until the next one starts
	shouldRun bool       // the machine should be up
	out       bool       // the machine is not part of the cluster; see members.go
	leaving   bool       // its node has reported that it is not part of the cluster
	lastRing  *ring.Ring // latest ring of the node
	lostAt    time.Time
	killedAt  time.Time
	joining   bool // in the last ring that has the node
	// removedAt is when the machine last left the cluster without handing over all its data.
	removedAt time.Time
	// lostData is true from the loss of more than unsynced writes until an inspection finds the
	// machine level with the others.
	lostData     bool
	upgraded     bool  // it has run a process that speaks the newest protocol
	damagedFiles bool  // files that are read only at a start may be damaged
	hasRotted    bool  // a fault has ever damaged one of its files
	previousDisk image // the previous disk; its disk field is nil if there was none
	hasOldImage  bool  // a fault has put it back

	moveRate int64 // of its next process, for fills and moves, in bytes a second; 0 is the default
}

// process is one run of a machine's server.
type process struct {
	machine  *machine
	number   int
	node     *node.Node // nil until it has opened
	rpc      *Transport
	gossip   *gossipEnd
	frontend *frontend // nil until it serves pipeliners
	killed   bool
	trap     atomic.Pointer[trap]
	outage   outage
	gone     chan struct{} // closed when the process ends, by a stop or a kill
	refusal  error         // the reason that the node gave for having to end

	ringsSynced atomic.Uint64
}

func (m *machine) name() string { return fmt.Sprintf("n%d", m.index) }
func (m *machine) addr(port string) string {
	n := m.index + 1
	return fmt.Sprintf("10.0.%d.%d:%s", n/256, n%256, port)
}

// machineAt reverses addr.
func machineAt(addr string) int {
	ip := netip.MustParseAddrPort(addr).Addr().As4()
	return int(ip[2])*256 + int(ip[3]) - 1
}

// directory is the data directory of each machine.
const directory = "/data"

// options returns the options of a machine's server.
func (m *machine) options(p *process) node.Options {
	w := m.w
	o := node.Options{
		Dir: directory, Storage: w.c.Storage, CPUTime: m.cpu.cpuTime,
		Name: m.name(), ClusterName: "sim", Rack: m.rack(), DC: m.centre(), AwaitCommit: w.c.AwaitCommit && w.formed,
		Gossip: m.addr("7946"), RPC: m.addr("7000"), Client: m.addr("6379"),
		Partitions: w.c.Partitions, Ops: w.served, Logger: zerolog.Nop(),
		Replication: node.Replication{StrictPrefixes: w.c.StrictPrefixes,
			N: w.c.N, ReadTimeout: w.c.Timeout, WriteTimeout: w.c.Timeout,
			Levels: op.Levels{R: w.c.defaultLevel(), W: w.c.defaultLevel(), Mode: cmp.Or(w.c.Mode, op.Strict)},
		},
		Repair:      node.Repair{Period: w.c.Period, Delay: w.c.Delay},
		RemoveAfter: w.c.RemoveAfter,
		HintBytes:   w.c.HintBytes,
		Now:         m.now,
		Cache:       w.c.Cache,
	}
	o.Testing = node.Testing{
		Transport: func(_ rpc.Handler, o rpc.Options) (node.Transport, error) {
			if p.killed {
				return nil, errDead
			}
			p.rpc = w.net.listen(m.index, o)
			if w.c.Loops > 0 {
				w.startLoops(p.rpc, &m.cpu, w.c.Loops, 3000+uint64(m.index))
			}
			return p.rpc, nil
		},
		GossipTransport: p.gossip,
		GossipStretch:   w.c.GossipStretch,
		BootID:          fmt.Sprintf("boot-%d", m.boots),
		NewID:           m.nextID,
		PageCache:       &m.cache,
		Yield:           func() { time.Sleep(time.Duration(m.slowWork.Load())) },
		OnEvicted:       w.recordEviction,
		OnAbandoned:     w.recordAbandoned,
		OnCovered:       w.recordCovered,
		Stopped:         func() bool { return w.net.IsPaused(m.index) },
		LossyTransport:  w.c.MessageFaults.Drop+w.c.MessageFaults.Late > 0,
		Without:         w.c.Without,
		Registers:       w.c.Registers,
		LogLimits:       replog.Limits{Tail: w.c.LogTail, Piece: w.c.LogPiece},
		GatherFor:       w.c.GatherFor,
		TrustsPreviews:  w.c.TrustsPreviews,
		HotReads:        0.02, // most reads of a key that repeat within a minute
	}
	if w.c.StrictOnly {
		o.Profile.Own, o.Profile.Named = stored.Redis, stored.Redis
	}
	if w.c.Shards {
		o.Profile.Own, o.Profile.Named = stored.RedisCluster, stored.RedisCluster
	}
	if w.c.Redis {
		o.Partitions, o.AutoPartitions, o.PreferPrimary = 0, true, true
	}
	if w.c.Switch.At > 0 {
		o.Testing.WrapSwitch = w.wrapSwitch
	}
	o.Testing.Earlier = m.index < len(w.c.Earlier) && p.number <= w.c.Earlier[m.index]
	if m.upgraded = !o.Testing.Earlier; w.isUpgraded() {
		o.Testing.WayBack = time.Second
	}
	o.Transfer.Rate = m.moveRate
	o.Storage.ScrubPeriod = w.c.Period
	o.Storage.FS = cachedDisk{&vfs.Faulty{FS: m.disk.View(), Inject: p.inject}, &p.outage}
	if w.c.Log != nil {
		o.Logger = zerolog.New(zerolog.ConsoleWriter{Out: w.c.Log, NoColor: true, TimeFormat: "05.000"}).With().Timestamp().Str("on", m.name()).Logger()
		o.Storage.Logger = o.Logger
	}
	for c := range w.c.Centres {
		o.Replication.PerDC = append(o.Replication.PerDC, ring.DCReplicas{DC: centre(c), N: w.c.PerCentre})
	}
	// The first machine founds the ring. Once it has formed, no machine may found another.
	for _, other := range w.machines {
		if other != m && (w.formed || other.index == 0) {
			o.Join = append(o.Join, other.addr("7946"))
		}
	}
	return o
}

// nextID returns the ID of a node that finds the disk empty. Machines open their nodes side by side, so IDs from one
// source of chance would depend on the order of goroutines.
func (m *machine) nextID() ring.NodeID {
	r := rand.New(rand.NewPCG(m.w.c.Seed, uint64(5000+m.index)<<32|m.emptyDisks.Add(1)))
	return ring.NodeID(1 + r.Int64N(math.MaxInt64))
}

// isUpgraded reports whether no machine will speak the earlier protocol again.
func (w *World) isUpgraded() bool {
	return !slices.ContainsFunc(w.machines, func(m *machine) bool { return m.index < len(w.c.Earlier) && !m.upgraded })
}

// centre returns the name of a data centre.
func centre(c int) string { return fmt.Sprintf("dc%d", c) }

// centre returns the data centre of the machine.
func (m *machine) centre() string { return centre(m.index % max(m.w.c.Centres, 1)) }

func (m *machine) rack() string {
	if m.w.c.Racks > 0 {
		return fmt.Sprintf("r%d", m.index%m.w.c.Racks)
	}
	return fmt.Sprintf("r%d", m.index)
}

// start starts a process and continues in opened. It does nothing if the machine is not part of the
// cluster: a fault may schedule the start before the machine departs.
func (m *machine) start() {
	if m.out {
		return
	}
	m.shouldRun = true
	if m.process != nil || m.leaving {
		return
	}
	m.starts++
	m.ended = nil
	p := &process{machine: m, number: m.starts, gone: make(chan struct{})}
	m.process = p
	end, err := m.w.gossip.NewTransport(m.addr("7946"))
	if err != nil {
		m.w.fail("available", "machine %s: %v", m.name(), err)
		return
	}
	p.gossip = &gossipEnd{Transport: end, sent: &m.w.gossiped, count: func() { m.w.net.traffic.count(sending{machine: m.index}) }}
	o := m.options(p)
	m.w.note("%s starts", m.name())
	m.w.background.Go(func() {
		node, err := node.Open(o)
		m.w.loop.after(0, func() { m.opened(p, node, err) })
	})
}

func (m *machine) opened(p *process, node *node.Node, err error) {
	if p.killed {
		if node != nil {
			m.w.shutDown(node)
		}
		return
	}
	switch {
	case err == nil:
	case m.needsOperator(err):
		m.repairStorage(p, err)
		return
	case errors.Is(err, member.ErrNoPart) && m.w.dynamicMembership(): // it was killed as it left
		m.terminate(time.Millisecond)
		m.leaving = true
		m.retire(time.Now().Add(ringKnownWithin), err)
		return
	case m.mayFail():
		m.w.note("%s does not start: %v", m.name(), err)
		m.terminate(time.Millisecond)
		m.w.loop.after(5*time.Second, func() {
			if m.shouldRun {
				m.start()
			}
		})
		return
	default:
		m.w.fail("available", "machine %s does not start: %v", m.name(), err)
		return
	}
	if p.node = node; m.nodeID == 0 || m.w.wasNeverMember(m.nodeID) || m.w.autoRemoved(m.nodeID) {
		m.nodeID = node.Self().ID // a replacement node keeps the ID of the place that it takes
	}
	m.checkNoFalseLoss()
	m.watchRefusal(p)
	if m.w.c.Pipeliners > 0 {
		p.frontend = m.w.serve(p)
		m.w.reconnectTo(m)
	}
	m.w.note("%s is open, %v incarnation %x", m.name(), node.Self().ID, node.Self().Incarnation)
}

// up returns the node of the machine, or nil if it takes no requests.
func (m *machine) up() *node.Node {
	if p := m.process; p != nil && p.node != nil && p.node.Ring() != nil {
		return p.node
	}
	return nil
}

// id returns the ID of the running node, or 0.
func (m *machine) id() ring.NodeID {
	if p := m.process; p != nil && p.node != nil {
		return p.node.Self().ID
	}
	return 0
}

// kill ends the process like kill -9. Written data remains, and connections break at once.
func (m *machine) kill() {
	if m.process == nil {
		return
	}
	m.w.note("%s is killed", m.name())
	m.killedAt = time.Now()
	m.disk.Kill()
	m.terminate(time.Millisecond)
}

// cutPower ends the process and destroys unsynced writes. Peers notice only the silence.
func (m *machine) cutPower() {
	m.w.note("%s loses power", m.name())
	m.disk.Crash(m.rand)
	m.endAfterPowerLoss()
}

// endAfterPowerLoss ends the process after the disk has lost its unsynced writes.
func (m *machine) endAfterPowerLoss() {
	m.boots++
	m.w.lost++
	m.lostAt = time.Now()
	m.terminate(unnoticed)
}

// terminate marks the process as killed, disconnects it and closes its node.
func (m *machine) terminate(noticed time.Duration) {
	p := m.process
	if p == nil {
		return
	}
	m.process = nil
	p.killed = true
	if p.node != nil {
		m.ended = p.node
		close(p.gone)
	}
	m.w.net.Forget(m.index)
	if p.rpc != nil {
		p.rpc.kill(noticed)
	}
	if err := p.gossip.kill(); err != nil {
		m.w.fail("available", "machine %s: %v", m.name(), err)
	}
	m.w.disconnect(p)
	p.frontend.kill()
	if p.node != nil {
		m.w.shutDown(p.node)
	}
}

// endsWithin is many times what a node needs at most to shut down.
const endsWithin = 5 * time.Minute

// stop shuts the process down in order, then calls done.
func (m *machine) stop(done func()) {
	p := m.process
	if p == nil || p.node == nil {
		done()
		return
	}
	m.w.note("%s stops", m.name())
	m.w.disconnect(p)
	m.w.sendMore()
	node := p.node
	m.w.background.Go(func() {
		p.frontend.stop()
		err := m.w.end(node)
		m.w.loop.after(0, func() {
			if m.process == p {
				m.process = nil
				if err != nil && !m.mayFail() {
					m.w.fail("available", "machine %s does not stop in order: %v", m.name(), err)
				}
			}
			done()
		})
	})
	p.node, m.ended = nil, node // it takes no more requests
	close(p.gone)
}

// shutDown ends the goroutines of a killed process. Its disk and network reject all their
// operations.
func (w *World) shutDown(node *node.Node) {
	w.background.Go(func() { _ = w.end(node) })
}

// end shuts a node down. The simulation could never finish with a node that does not end, so it stops
// here.
func (w *World) end(node *node.Node) error {
	stuck := time.AfterFunc(endsWithin, func() {
		panic(fmt.Sprintf("seed %d: a node has not ended after %v", w.c.Seed, endsWithin))
	})
	defer stuck.Stop()
	return node.Shutdown(context.Background())
}

// skew returns how far the clock is ahead. All goroutines of the node read it.
func (m *machine) skew() time.Duration { return time.Duration(m.offset.Load()) }
