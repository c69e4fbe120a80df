package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"kvstore/storage"
)

// Fault is a disturbance of one or more machines.
type Fault uint8

const (
	// Split separates the machines into two groups.
	Split Fault = iota
	// OneWay drops all messages from one machine to another.
	OneWay
	// Isolate separates one machine from all others. Clients still reach it.
	Isolate
	// Between separates two machines that all others still reach.
	Between
	// Pause stops a process as SIGSTOP does, and resumes it later.
	Pause
	// Kill ends a process as kill -9 does.
	Kill
	// KillMidTurn kills a process after it has handled messages and before it commits them.
	KillMidTurn
	// KillMidWrite kills a process at one of its disk operations.
	KillMidWrite
	// Power cuts the power of a machine. Unless each commit is synced, only one machine may lose
	// writes at a time; see mayLose.
	Power
	// PowerMidWrite cuts the power at one of the disk operations.
	PowerMidWrite
	// LoseBesideRestart is Power, or the loss of a volume, while another machine is restarted in order.
	LoseBesideRestart
	// Restart shuts a process down in order and starts it again.
	Restart
	// Slow delays all messages from and to a machine.
	Slow
	// Cut breaks a connection, which is re-established at once.
	Cut
	// Full fills the disk of a machine.
	Full
	// Ahead and Behind set the clock of a machine wrong by minutes.
	Ahead
	Behind
	// Rot flips a bit in a table.
	Rot
	// RestoreImage replaces the disk of a machine by an old image of it.
	RestoreImage
	// DeleteData deletes the data of a machine, but not the identity of its node.
	DeleteData
	// ReplaceDisk gives a machine an empty disk.
	ReplaceDisk
	// ReturnDisk puts the replaced disk back.
	ReturnDisk
	// RotLog and RotManifest flip a bit in a log or in a manifest, and kill the process.
	RotLog
	RotManifest
	// Join starts a new node.
	Join
	// Decommission makes a node hand over its partitions and leave.
	Decommission
	// Remove kills a machine for good and declares its node dead.
	Remove
	// TakeOver makes a new node take over the partitions of another.
	TakeOver
	// ChangeWeight changes a node's weight.
	ChangeWeight
	// Abort aborts the planned changes.
	Abort
	// PauseTransfers prevents new transfers for a while.
	PauseTransfers
	// ConcurrentPlans plans two changes at the same time, at two nodes.
	ConcurrentPlans
	// KillPlanner kills a node while it plans a change.
	KillPlanner
	// KillDuringTransfer kills the source or the target of a transfer at a given step.
	KillDuringTransfer
	// CommitJoins admits the nodes that wait for a commit.
	CommitJoins
	// IsolateCentre separates a data centre from the others.
	IsolateCentre
	// KillCentre kills all machines of a data centre.
	KillCentre
	// LoseMajority kills a majority of the voters for good, and recovers the cluster by force. The
	// lost nodes return later and must be refused.
	LoseMajority
	// ChangeReplication changes the replication factor.
	ChangeReplication
	// Ruin damages many machines at once, and separates them from the undamaged ones.
	Ruin
	// LastReplica kills all replicas of unchangedSlot but one in each data centre, and makes these late.
	LastReplica
	// RotValues flips a bit in a value table, in half of the cases where it costs all values.
	RotValues
	// BadSector makes all reads of one place in a table fail.
	BadSector
	// DeviceOutage makes all reads of a device fail for a while, but not those of cached files.
	DeviceOutage
	// RotBesideFill damages tables while another machine is being filled.
	RotBesideFill
	// SlowFlush makes the flushes of one log slow, or those of all.
	SlowFlush
	// Blackout cuts the power of all machines. It needs fsync=always.
	Blackout
	faults
)

// String names the fault.
func (f Fault) String() string {
	return [...]string{
		"split", "one way", "isolate", "between", "pause", "kill", "kill mid turn", "kill mid write", "power", "power mid write", "loss beside restart",
		"restart", "slow", "cut", "full disk", "clock ahead", "clock behind", "bit rot", "restore image", "delete data", "replace disk", "return disk", "bit rot in log", "bit rot in manifest",
		"join", "decommission", "remove", "take over", "change weight", "abort", "pause transfers", "concurrent plans", "kill planner", "kill during transfer", "commit", "isolate data centre", "kill data centre", "lost majority", "replication", "ruin", "last replica",
		"bit rot in values", "bad sector", "outage of a device", "bit rot beside a fill", "slow flush", "blackout",
	}[f]
}

// strike starts a fault.
func (w *World) strike(s Strike) {
	if w.ending || w.c.Single && !w.readyForFault(s) {
		return
	}
	w.struck[s.Fault]++
	w.watchLag(s)
	m := w.machines[s.Machine]
	b := (s.Machine + 1 + int(s.Draw%uint64(max(len(w.machines)-1, 1)))) % len(w.machines)
	switch s.Fault {
	case Split, Isolate, OneWay, Between:
		w.partitionNetwork(s, b)
	case Pause:
		w.note("fault: %s is paused, for %v", m.name(), s.Length)
		w.net.Pause(s.Machine)
		if w.c.Scenario != nil {
			w.sendMore()
		}
		w.loop.after(s.Length, func() {
			w.net.Resume(s.Machine)
			w.reconnectTo(m)
		})
	case Slow:
		d := time.Duration(s.Draw % uint64(400*time.Millisecond))
		w.note("fault: %s is slow by %v, for %v", m.name(), d, s.Length)
		w.net.Slow(s.Machine, d)
		w.loop.after(s.Length, func() { w.net.Slow(s.Machine, 0) })
	case Cut:
		w.note("fault: connection of %s and n%d breaks", m.name(), b)
		w.net.Cut(s.Machine, b)
	case Full:
		room := int64(s.Draw % (32 << 10))
		w.note("fault: the disk of %s has %d bytes left, for %v", m.name(), room, s.Length)
		m.disk.SetCapacity(m.disk.Used() + room)
		w.loop.after(s.Length, func() { m.disk.SetCapacity(-1) })
	case Ahead, Behind:
		w.setClockWrong(s, m)
	case LoseBesideRestart:
		w.loseBesideRestart(s, m, w.machines[b])
	case Rot, RotValues, BadSector:
		if w.mayLose(m, true) && m.flipBit(s.Fault, s.Draw) {
			m.lostData = true
		}
	case SlowFlush:
		w.slowFlushes(s)
	case Blackout:
		w.blackOut(s)
	case DeviceOutage:
		w.failDevice(s, m)
	case RotBesideFill:
		w.rotBesideFill(s, m, w.machines[b])
	case RestoreImage:
		w.restore(s, m)
	case ReplaceDisk:
		w.replace(s, m)
	case ReturnDisk:
		w.returnDisk(m)
	case RotLog, RotManifest:
		w.flipUnreadBit(s, m)
	case IsolateCentre, KillCentre:
		w.strikeCentre(s)
	case LastReplica:
		w.leaveLastReplicas(s)
	case Ruin:
		w.ruin(s)
	case LoseMajority:
		w.loseMajority(s, time.Now().Add(time.Minute))
	case Join, Decommission, Remove, TakeOver, ChangeWeight, Abort, PauseTransfers, ConcurrentPlans, KillPlanner, KillDuringTransfer, CommitJoins, ChangeReplication:
		w.strikeMembership(s, m)
	case DeleteData:
		if w.countDown() < w.c.MaxDown && m.process != nil && w.mayLose(m, true) {
			w.note("fault: %s loses its data", m.name())
			m.shouldRun, m.lostData = false, true
			m.deleteData()
			m.endAfterPowerLoss()
			w.loop.after(s.Length, m.start)
		}
	default:
		w.takeDown(s, m)
	}
}

// readyForFault reports whether all machines are up and have received their hints. If so, it sets
// the end of the next fault.
func (w *World) readyForFault(s Strike) bool {
	if time.Now().Before(w.faultUntil) || !w.whole() || w.pendingHints() > 0 {
		return false
	}
	w.faultUntil = time.Now().Add(s.Length + introduction)
	return true
}

// setClockWrong sets the clock of a machine wrong, and corrects it after the fault.
func (w *World) setClockWrong(s Strike, m *machine) {
	by := w.c.scaled(time.Minute + time.Duration(s.Draw%uint64(5*time.Minute)))
	if s.Fault == Behind {
		by = -by
	}
	w.note("fault: the clock of %s is wrong by %v, for %v", m.name(), by, s.Length)
	m.setClock(m.normalSkew + by)
	w.loop.after(s.Length, func() { m.setClock(m.normalSkew) })
}

// partitionNetwork starts one of the network partitions.
func (w *World) partitionNetwork(s Strike, b int) {
	a := s.Machine
	switch s.Fault {
	case Split:
		w.split(s.Draw, s.Length)
	case Isolate:
		w.split(1<<uint(a), s.Length)
	case OneWay:
		w.block(fmt.Sprintf("messages from n%d to n%d are lost", a, b), [][2]int{{a, b}}, s.Length)
	case Between:
		w.block(fmt.Sprintf("n%d and n%d are separated", a, b), [][2]int{{a, b}, {b, a}}, s.Length)
	}
}

// split separates a set of machines from the others.
func (w *World) split(set uint64, length time.Duration) {
	var cut [][2]int
	groups := [2]string{}
	for a := range w.machines {
		groups[set>>uint(a)&1] += fmt.Sprintf(" n%d", a)
		for b := range w.machines {
			if set>>uint(a)&1 != set>>uint(b)&1 {
				cut = append(cut, [2]int{a, b})
			}
		}
	}
	w.block(fmt.Sprintf("network partition:%s |%s", groups[0], groups[1]), cut, length)
}

// block drops all messages on the given links for a time.
func (w *World) block(what string, ways [][2]int, length time.Duration) {
	w.note("fault: %s, for %v", what, length)
	for _, way := range ways {
		w.net.Block(way[0], way[1])
	}
	w.loop.after(length, func() {
		for _, way := range ways {
			w.net.Unblock(way[0], way[1])
		}
	})
}

// takeDown ends the process of a machine and restarts it after the fault.
func (w *World) takeDown(s Strike, m *machine) {
	if w.countDown() >= w.c.MaxDown || !m.shouldRun || m.process == nil {
		return
	}
	if (s.Fault == Power || s.Fault == PowerMidWrite) && !w.mayLose(m, false) {
		return
	}
	m.shouldRun = false
	p := m.process
	switch s.Fault {
	case Kill:
		m.kill()
	case KillMidTurn:
		w.net.KillDuringBatch(m.index, func() {
			if m.process == p {
				m.kill()
			}
		})
	case KillMidWrite, PowerMidWrite:
		t := &trap{power: s.Fault == PowerMidWrite, rand: rand.New(rand.NewPCG(s.Draw, 1))}
		t.left.Store(1 + int64(s.Draw%40))
		w.note("fault: %s will end at disk operation %d", m.name(), t.left.Load())
		p.trap.Store(t)
		if t.power {
			m.lostAt = time.Now().Add(s.Length) // the power loss may happen until then
		}
	case Power:
		m.cutPower()
	case Restart:
		m.stop(func() { w.loop.after(s.Length, m.start) })
		return
	}
	w.loop.after(s.Length, func() {
		w.net.KillDuringBatch(m.index, nil)
		p.trap.Store(nil)
		m.start()
	})
}

// countDown counts the machines that should be down.
func (w *World) countDown() (n int) {
	for _, m := range w.machines {
		if !m.shouldRun && !m.out {
			n++
		}
	}
	return n
}

// restore takes an image of a machine's disk, and later replaces the disk by it. The machine loses
// the writes in between.
func (w *World) restore(s Strike, m *machine) {
	if m.out {
		return
	}
	disk, of := m.diskImage(), m.nodeID
	w.note("fault: an image is taken of the disk of %s", m.name())
	w.loop.after(s.Length, func() {
		if w.ending || w.countDown() >= w.c.MaxDown || m.process == nil || m.nodeID != of || !w.mayLose(m, true) {
			return
		}
		w.note("fault: %s gets the disk image of %v ago", m.name(), s.Length)
		m.shouldRun, m.lostData = false, true
		m.disk.Kill()
		m.endAfterPowerLoss()
		m.insertDisk(disk)
		m.hasOldImage = true
		if s.Draw%2 == 0 {
			w.isolatePartly(m, s)
		}
		w.loop.after(5*time.Second, m.start)
	})
}

// isolatePartly separates a machine from some of the others. This lasts long enough for clients to
// return to it meanwhile.
func (w *World) isolatePartly(m *machine, s Strike) {
	var cut [][2]int
	for other := range w.machines {
		if s.Draw>>(8+other)&3 != 0 {
			cut = append(cut, [2]int{m.index, other}, [2]int{other, m.index})
		}
	}
	w.block(fmt.Sprintf("%s is separated from some machines", m.name()), cut, 2*time.Minute)
}

// powerLossGap is the minimum time between power losses of two machines. After that time the writes
// that only the other machines hold are synced.
const powerLossGap = 3 * time.Second

// mayLose reports whether a machine may lose writes. No other machine may have lost writes of which
// only one copy could remain. A power loss affects the last second of writes. A greater loss, as
// much says, requires that all replicas were inspected and found equal and filled.
func (w *World) mayLose(m *machine, much bool) bool {
	if much && w.dynamicMembership() && (w.voters() < 3 || !w.votes()) {
		return false // the loss of one vote would be the loss of the majority
	}
	if much && w.dynamicMembership() && !w.keepsReplicas([]*machine{m, nil}) {
		return false // the other replicas of a partition are dead for good, and not replaced yet
	}
	if !much && w.c.Storage.Fsync == storage.SyncAlways {
		return true
	}
	behind := false
	for _, other := range w.machines {
		if other == m {
			continue
		}
		if !other.lostAt.IsZero() && time.Since(other.lostAt) < powerLossGap {
			return false
		}
		behind = behind || other.lostData
	}
	return !much && !behind || !w.filling() && w.inspect() && w.replicasEqual()
}

// filling reports whether a node considers one of its copies incomplete. Such a copy does not count
// as whole, even if it equals the others.
func (w *World) filling() bool {
	return slices.ContainsFunc(w.machines, func(m *machine) bool {
		node := m.up()
		return !m.out && (node == nil && m.lostData || node != nil && node.Repair.Metrics.Filling.Load() > 0)
	})
}
