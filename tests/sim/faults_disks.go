package sim

import (
	"errors"
	"slices"
	"strings"
	"time"

	"kvstore/cluster/member"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/vfs"
)

// replace gives a machine an empty disk. Its new node takes over the place of the old one by name.
// ReturnDisk may put the old disk back later.
func (w *World) replace(s Strike, m *machine) {
	if w.countDown() >= w.c.MaxDown || m.process == nil || m.process.node == nil || !w.mayLose(m, true) || w.dynamicMembership() && w.newest.Member(m.nodeID) == nil {
		return // a node that is not yet a member has no place to take over
	}
	w.note("fault: %s gets an empty disk", m.name())
	m.shouldRun, m.lostData = false, true
	swap := func() {
		m.swapDisk(image{disk: newDisk()})
		w.loop.after(s.Length, m.start)
	}
	if s.Draw%2 == 0 {
		m.stop(swap)
		return
	}
	m.disk.Kill()
	m.endAfterPowerLoss()
	swap()
}

// swapDisk replaces the disk of a machine that is down, and keeps the old one as previousDisk.
func (m *machine) swapDisk(other image) {
	before := image{m.disk, m.damagedFiles}
	m.insertDisk(other)
	m.previousDisk = before
}

// image is a disk that is in no machine. damagedFiles is as in machine.
type image struct {
	disk         *vfs.Mem
	damagedFiles bool
}

// diskImage returns an image of the current disk.
func (m *machine) diskImage() image { return image{m.disk.Clone(), m.damagedFiles} }

// insertDisk replaces the disk of a machine that is down.
func (m *machine) insertDisk(disk image) {
	m.disk, m.damagedFiles, m.hasOldImage = disk.disk, disk.damagedFiles, false
	m.w.net.ForgetIncarnations(m.index)
}

// returnDisk puts the previous disk of a machine back. If its node was stopped in order, other
// nodes recognise it as outdated. Otherwise it takes over the place as the latest incarnation.
func (w *World) returnDisk(m *machine) {
	if w.countDown() >= w.c.MaxDown || m.process == nil || m.process.node == nil || m.previousDisk.disk == nil || !w.mayLose(m, true) {
		return
	}
	w.note("fault: %s gets its old disk back", m.name())
	m.shouldRun, m.lostData = false, true
	m.stop(func() {
		m.swapDisk(m.previousDisk)
		m.start()
	})
}

// watchRefusal waits for the node to report that it has to end.
func (m *machine) watchRefusal(p *process) {
	refused := p.node.Members.Refused()
	m.w.background.Go(func() {
		select {
		case <-p.gone:
		case err := <-refused:
			m.w.loop.after(0, func() { m.handleRefusal(p, err) })
		}
	})
}

// handleRefusal does what an operator or the server does after a node reports that it has to end.
func (m *machine) handleRefusal(p *process, err error) {
	if m.process != p || p.node == nil {
		return
	}
	m.w.note("%s has to end: %v", m.name(), err)
	p.refusal = err
	hasNoPart := func() bool {
		return errors.Is(err, member.ErrNoPart) || errors.Is(err, member.ErrRefused) && m.w.isExcluded(m)
	}
	switch {
	case errors.Is(err, member.ErrRefused) && !m.w.formed: // the test knows the reason
	case m.w.dynamicMembership() && hasNoPart():
		// A node that died after joining, before it stored a ring, is refused like a new node.
		m.leaving = true
		end := time.Now().Add(ringKnownWithin)
		m.stop(func() { m.retire(end, err) })
	case errors.Is(err, member.ErrRefused) && (m.w.clocksWrong() || m.w.skewExplains(err)):
		m.stop(func() { m.w.loop.after(5*time.Second, m.restart) })
	case errors.Is(err, member.ErrRejoin):
		m.rejoin()
	case errors.Is(err, member.ErrOldPlace):
		m.stop(m.restart)
	case errors.Is(err, member.ErrPlaceTaken) && m.previousDisk.disk != nil:
		m.stop(func() {
			m.swapDisk(m.previousDisk)
			m.restart()
		})
	case errors.Is(err, member.ErrPlaceTaken) && m.hasOldImage && !m.w.lastStep.IsZero():
		// The image knows nothing of a lead, so its new incarnation can seem earlier than the last. The error says to empty it.
		m.stop(func() {
			m.insertDisk(image{disk: newDisk()})
			m.restart()
		})
	default:
		m.w.fail("fenced", "machine %s has to end: %v", m.name(), err)
	}
}

// clocksWrong reports whether a clock is wrong. Nodes with wrong clocks are not admitted.
func (w *World) clocksWrong() bool {
	isWrong := func(m *machine) bool { return m.skew() != m.normalSkew || m.stepped.Load() != 0 }
	return time.Since(w.lastStep) < clocksAgreeWithin || slices.ContainsFunc(w.machines, isWrong)
}

// skewExplains reports whether a node was refused for its clock, and the normal skews allow that. A node
// that has just restarted leads its machine's clock by half of what nodes tolerate, and others follow it.
func (w *World) skewExplains(err error) bool {
	return 2*w.c.Skew > hlc.MaxAhead/2 && strings.Contains(err.Error(), "check its time (NTP)")
}

// restart starts a machine's process again, unless the machine should be down.
func (m *machine) restart() {
	if m.shouldRun {
		m.start()
	}
}
