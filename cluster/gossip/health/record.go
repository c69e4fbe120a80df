package health

import (
	"slices"
	"time"

	"kvstore/cluster/liveness"
)

// record is what a judge knows of one node. It reads no clock.
type record struct {
	answers []answer    // the last liveness.Window ones
	stalls  []time.Time // the latest ones
	counted int         // the stalls of the present silence

	cause  Cause
	seenAt time.Time // of the last evidence
	hold   time.Duration
}

// answer is the answer to a ping.
type answer struct {
	Report
	rtt    time.Duration
	isLate bool
}

// took returns how long the answer to a request would have taken.
func (a answer) took() time.Duration { return a.rtt + a.Disk }

// norm is what a judge sees of the other nodes that it judges.
type norm struct {
	usual  time.Duration
	stalls int
	// isAccused says that another judge finds the node ill now.
	isAccused bool
}

// normOf returns the medians of some records, if one of them has answers.
func normOf(others []*record, now time.Time) (n norm, ok bool) {
	var usual []time.Duration
	var stalls []int
	for _, r := range others {
		if len(r.answers) > 0 {
			usual, stalls = append(usual, r.usual(answer.took)), append(stalls, r.stallsAt(now))
		}
	}
	if len(usual) == 0 {
		return n, false
	}
	slices.Sort(usual)
	slices.Sort(stalls)
	return norm{usual: usual[len(usual)/2], stalls: stalls[len(stalls)/2]}, true
}

// diskNormOf is normOf for the waits for the disk alone.
func diskNormOf(others []*record) (n norm, ok bool) {
	var usual []time.Duration
	for _, r := range others {
		if len(r.answers) > 0 {
			usual = append(usual, r.usual(func(a answer) time.Duration { return a.Disk }))
		}
	}
	if len(usual) == 0 {
		return n, false
	}
	slices.Sort(usual)
	return norm{usual: usual[len(usual)/2]}, true
}

// limit returns the time after which an answer is late.
func (n norm) limit() time.Duration { return max(liveness.LeastLate, liveness.LateFactor*n.usual) }

// longestWait is the longest that a judge has lately waited for its own disk, if that was slow. An idle node reports no
// wait, so without this memory the only node that has work would look ill among equally slow disks.
type longestWait struct {
	wait time.Duration
	at   time.Time
}

func (l *longestWait) note(now time.Time, wait time.Duration) {
	if now.Sub(l.at) >= liveness.Limit {
		*l = longestWait{}
	}
	if wait >= max(liveness.SlowWrite, l.wait/2) {
		*l = longestWait{max(wait, l.wait), now}
	}
}

// excuse returns the wait of another disk that is no worse. The judge has only samples of its own.
func (l *longestWait) excuse() time.Duration { return 2 * l.wait }

// usual returns the time that three quarters of the answers keep to.
func (r *record) usual(timeOf func(answer) time.Duration) time.Duration {
	var times [liveness.Window]time.Duration
	for i, a := range r.answers {
		times[i] = timeOf(a)
	}
	slices.Sort(times[:len(r.answers)])
	return times[3*len(r.answers)/4]
}

func (r *record) stallsAt(now time.Time) (count int) {
	for _, at := range r.stalls {
		if now.Sub(at) < liveness.StallsWithin {
			count++
		}
	}
	return count
}

// answered adds an answer.
func (r *record) answered(now time.Time, a answer, others norm) {
	r.answers = appendLast(r.answers, a, liveness.Window)
	if a.isLate {
		r.silent(now, a.rtt, others)
		if cause := r.slowness(); cause != None {
			r.blame(now, cause)
		}
	}
	r.counted = 0
}

// reportedDisk is answered for a node of which only the disk is judged.
func (r *record) reportedDisk(now time.Time, a answer) {
	r.answers = appendLast(r.answers, a, liveness.Window)
	if a.isLate && r.slowness() != None {
		r.blame(now, Disk)
	}
}

// lost adds the loss of a connection.
func (r *record) lost(now time.Time, others norm) {
	r.silent(now, liveness.UnsteadyStalls/2*liveness.StallAfter, others)
	r.counted = 0
}

// silent notes for how long a late answer is missing.
func (r *record) silent(now time.Time, d time.Duration, others norm) {
	for ; r.counted < int(min(d/liveness.StallAfter, liveness.UnsteadyStalls-1)); r.counted++ {
		r.stalls = appendLast(r.stalls, now, 4*liveness.UnsteadyStalls)
	}
	if d >= liveness.StallAfter && r.isUnsteady(now, others) {
		r.blame(now, Unsteady)
	}
}

// reconsider follows the accusation of another judge.
func (r *record) reconsider(now time.Time, others norm) {
	if _, isIll := r.opinion(now); !isIll && r.isUnsteady(now, others) {
		r.blame(now, Unsteady)
	}
}

// isUnsteady counts the stalls. An accusation adds one, because a bad link may keep a judge in a single silence for
// seconds. Twice the stalls of the other nodes are excused: then the judge may be the unsteady one, or all nodes are.
func (r *record) isUnsteady(now time.Time, others norm) bool {
	stalls := r.stallsAt(now) - 2*others.stalls
	return stalls >= liveness.UnsteadyStalls || stalls == liveness.UnsteadyStalls-1 && others.isAccused
}

// slowness returns why the node is slow, or None.
func (r *record) slowness() Cause {
	var count int
	var rtt, disk, late time.Duration
	for _, a := range r.answers {
		if a.isLate {
			count, rtt, disk, late = count+1, rtt+a.rtt, disk+a.Disk, late+a.Late
		}
	}
	switch {
	case r.hasStandingDisk():
		return Disk
	case count < liveness.SlowAnswers:
		return None
	case disk > rtt:
		return Disk
	case late > rtt/3:
		return Processor
	}
	return Link
}

// hasStandingDisk reports whether one wait for the disk has lasted as long as a silence may, while the node has run and
// answered. Its clock soon gives no more timestamps then.
func (r *record) hasStandingDisk() bool {
	if len(r.answers) < 2 {
		return false
	}
	before, last := r.answers[len(r.answers)-2], r.answers[len(r.answers)-1]
	hasRun := max(before.rtt, last.rtt) < liveness.StallAfter && !last.isThrottled()
	goesOn := before.Disk >= liveness.SlowWrite && last.Disk > before.Disk
	return hasRun && goesOn && last.Disk >= liveness.LostAfter
}

// blame notes evidence of an illness.
func (r *record) blame(now time.Time, cause Cause) {
	switch well := now.Sub(r.seenAt.Add(r.hold)); {
	case well > liveness.RelapseWithin:
		r.hold = liveness.LeastHold
	case well > 0:
		r.hold = min(2*r.hold, liveness.MostHold)
	}
	r.cause, r.seenAt = cause, now
}

// opinion returns what the judge says of the node.
func (r *record) opinion(now time.Time) (o opinion, isIll bool) {
	age := now.Sub(r.seenAt)
	return opinion{r.cause, age < liveness.FreshFor}, age <= r.hold
}

// appendLast appends to a list, and keeps its last elements.
func appendLast[T any](list []T, element T, most int) []T {
	if len(list) == most {
		list = slices.Delete(list, 0, 1)
	}
	return append(list, element)
}
