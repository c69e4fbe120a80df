package sim

import (
	"math/rand/v2"
	"slices"
	"time"

	"kvstore/cluster/ring"
)

// ruin damages many machines at once, and separates the undamaged ones when the others return. The
// damaged machines can then only fill their copies from each other.
//
// Each partition keeps at least one whole copy, so no acknowledged write may be lost. The fault
// strikes while all replicas are equal. Mostly it waits until the tombstones written since it took
// its images are collected, so that only the separated machines know what was deleted.
type ruin struct {
	w         *World
	rand      *rand.Rand
	images    map[*machine]nodeImage // nil until they are taken
	issued    int                    // number of operations issued when the images were taken
	until     time.Time              // until then it waits for the collection of all tombstones
	separated time.Duration          // how long the undamaged machines are separated
}

// nodeImage is an image of a disk, and the ID of the node that used it.
type nodeImage struct {
	image
	of ring.NodeID
}

const (
	// ruinWaits is how long a ruin waits for the collection of tombstones, and then again for a
	// moment at which all replicas are equal.
	ruinWaits = 3 * time.Minute
	// ruinInterval is the time between checks of that condition.
	ruinInterval = 10 * time.Second
)

// ruin starts a ruin, which first waits for its moment.
func (w *World) ruin(s Strike) {
	r := &ruin{w: w, rand: rand.New(rand.NewPCG(s.Draw, 2)), until: time.Now().Add(w.c.scaled(ruinWaits))}
	r.separated = max(time.Second, s.Length>>r.rand.IntN(6)) // sometimes short, so that some machines have begun to fill from others
	r.wait()
}

// wait checks repeatedly whether all replicas are equal. The first time it takes images, none of
// which is damaged. Once clients have worked since, it strikes.
func (r *ruin) wait() {
	w := r.w
	if w.ending || w.failed() || time.Now().After(r.until.Add(ruinWaits)) {
		return
	}
	idle := w.outstanding() == 0 && w.countDown() == 0 && w.whole() && (r.images == nil || w.issued > r.issued)
	switch {
	case !idle || !w.mayLose(nil, true):
	case r.images == nil:
		r.takeImages()
	case w.tombstonesCollected() || time.Now().After(r.until):
		r.strike()
		return
	}
	w.loop.after(max(w.c.scaled(ruinInterval), time.Second), r.wait)
}

// takeImages takes images of all disks.
func (r *ruin) takeImages() {
	r.w.note("fault: images are taken of all disks")
	r.images, r.issued, r.until = make(map[*machine]nodeImage), r.w.issued, time.Now().Add(r.w.c.scaled(ruinWaits))
	for _, m := range r.w.machines {
		if !m.out && m.nodeID != 0 {
			r.images[m] = nodeImage{m.diskImage(), m.nodeID}
		}
	}
}

// tombstonesCollected reports whether the latest inspection found no tombstone.
func (w *World) tombstonesCollected() bool {
	for _, objects := range w.inspected.objects {
		for _, o := range objects {
			if isDeleted(o, w.inspected.at) {
				return false
			}
		}
	}
	return true
}

// strike damages machines, and separates the others from them for a while.
func (r *ruin) strike() {
	w := r.w
	rotten, lost, whole := r.draw()
	damaged := slices.Concat(rotten, lost)
	if len(damaged) == 0 {
		return // some partitions have only one copy
	}
	w.note("fault: %d machines have damaged tables, %d lose their disks, %d are undamaged", len(rotten), len(lost), len(whole))
	w.metrics["ruins"]++
	r.separate(whole, damaged)
	for _, m := range damaged {
		m.lostData = true
	}
	for _, m := range rotten {
		m.flipBits(r.rand)
	}
	for i, m := range lost {
		r.loseDisk(m, i < (len(damaged)+len(whole)-1)/2)
	}
	if r.rand.IntN(2) == 0 {
		// Other machines hold the writes since then too. Only this machine loses more of them.
		w.loop.after(r.drawDelay(), func() {
			if m := damaged[0]; !w.ending && m.lostData && m.process != nil {
				m.flipBits(r.rand)
			}
		})
	}
	if w.dynamicMembership() {
		s := Strike{Fault: []Fault{Join, Decommission, ChangeWeight, TakeOver}[r.rand.IntN(4)], Draw: r.rand.Uint64()}
		w.loop.after(r.drawDelay()/2, func() { w.strikeMembership(s, w.machines[r.rand.IntN(len(w.machines))]) })
	}
}

// drawDelay draws a time at which the damaged machines are mostly still separated from the others.
func (r *ruin) drawDelay() time.Duration { return time.Duration(r.rand.Int64N(int64(r.separated))) }

// draw returns the machines whose tables get damaged, the machines that lose their disks, and the
// undamaged ones. At most a minority of the copies of a partition gets damaged tables: the others
// repair the lost records. A majority of the voters must remember its votes.
func (r *ruin) draw() (rotten, lost, whole []*machine) {
	w := r.w
	all := slices.DeleteFunc(slices.Clone(w.machines), func(m *machine) bool { return m.out })
	r.rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	rots, losses := r.rand.IntN((w.c.N-1)/2+1), len(all)
	if w.dynamicMembership() {
		rots, losses = (w.newest.N-1)/2, (w.voters()-1)/2
	}
	for _, m := range all {
		switch spared := !w.keepsReplicas(slices.Concat(rotten, lost, []*machine{m})); {
		case !spared && len(rotten) < rots:
			rotten = append(rotten, m)
		case !spared && len(lost) < losses:
			lost = append(lost, m)
		default:
			whole = append(whole, m)
		}
	}
	return rotten, lost, whole
}

// loseDisk removes the disk of a machine. The machine restarts without data or, if mayBeOld, with
// an old image. An old image lacks votes and the node does not know that. A majority of such
// machines could decide two rings for one epoch.
func (r *ruin) loseDisk(m *machine, mayBeOld bool) {
	if old, known := r.images[m]; known && old.of == m.nodeID && mayBeOld && r.rand.IntN(3) > 0 {
		r.w.note("fault: %s gets its old image", m.name())
		m.disk.Kill()
		m.endAfterPowerLoss()
		m.insertDisk(old.image)
		m.hasOldImage = true
	} else {
		r.w.note("fault: %s loses its data", m.name())
		m.deleteData()
		m.endAfterPowerLoss()
	}
	m.shouldRun = false
	r.w.loop.after(time.Duration(r.rand.Int64N(int64(5*time.Second))), m.start)
}

// separate separates the undamaged machines from the damaged ones. Some damaged machines are
// connected to the others for a moment. They hear of collected tombstones that not all damaged
// machines know.
func (r *ruin) separate(whole, damaged []*machine) {
	for _, b := range damaged {
		var ways [][2]int
		for _, a := range whole {
			ways = append(ways, [2]int{a.index, b.index}, [2]int{b.index, a.index})
		}
		apart := func(length time.Duration) {
			if !r.w.ending {
				r.w.block(b.name()+" is separated from the undamaged machines", ways, length)
			}
		}
		met := r.drawDelay()
		if r.rand.IntN(2) == 0 {
			apart(r.separated + r.drawDelay()/4)
			continue
		}
		apart(met)
		r.w.loop.after(met+time.Duration(r.rand.Int64N(int64(6*time.Second))), func() { apart(r.separated - met) })
	}
}

// flipBits flips bits in several tables of a machine.
func (m *machine) flipBits(r *rand.Rand) {
	for range 1 + r.IntN(6) {
		m.flipBit(Rot, r.Uint64())
	}
}
