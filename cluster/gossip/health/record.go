package health

import (
	"slices"
	"time"

	"kvstore/cluster/quorum"
)

const (
	// An answer is late if it takes more than leastLate, and lateFactor times as long as is usual at other nodes.
	leastLate  = 10 * time.Millisecond
	lateFactor = 5
	// busyLate is the longest delay that load excuses.
	busyLate = quorum.SilentAfter
	// A node is slow if slowAnswers of its last window answers were late. They take more than a second.
	window, slowAnswers = 16, 12

	// A late answer is a stall for each stallAfter that it takes. That is the least time after which TCP sends again.
	stallAfter = 200 * time.Millisecond
	// A node is unsteady with so many stalls in stallsWithin. One silence has fewer, and a lost connection at least
	// half of them. So one restart or pause is never enough.
	unsteadyStalls = 4
	stallsWithin   = 20 * time.Second

	// An opinion lasts for leastHold after its last evidence, and twice as long after each relapse.
	leastHold, mostHold = 10 * time.Second, 5 * time.Minute
	// relapseWithin is how long after the end of an opinion a new one is a relapse.
	relapseWithin = time.Minute
	// freshFor is how long evidence shows that a node is ill now.
	freshFor = 3 * time.Second
)

// record is what a judge knows of one node. It reads no clock.
type record struct {
	answers []answer    // the last window ones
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
}

// normOf returns the medians of some records, if one of them has answers.
func normOf(others []*record, now time.Time) (n norm, ok bool) {
	var usual []time.Duration
	var stalls []int
	for _, r := range others {
		if len(r.answers) > 0 {
			usual, stalls = append(usual, r.usual()), append(stalls, r.stallsAt(now))
		}
	}
	if len(usual) == 0 {
		return n, false
	}
	slices.Sort(usual)
	slices.Sort(stalls)
	return norm{usual[len(usual)/2], stalls[len(stalls)/2]}, true
}

// limit returns the time after which an answer is late.
func (n norm) limit() time.Duration { return max(leastLate, lateFactor*n.usual) }

// usual returns the time that three quarters of the answers keep to.
func (r *record) usual() time.Duration {
	var times [window]time.Duration
	for i, a := range r.answers {
		times[i] = a.took()
	}
	slices.Sort(times[:len(r.answers)])
	return times[3*len(r.answers)/4]
}

func (r *record) stallsAt(now time.Time) (count int) {
	for _, at := range r.stalls {
		if now.Sub(at) < stallsWithin {
			count++
		}
	}
	return count
}

// answered adds an answer.
func (r *record) answered(now time.Time, a answer, others norm) {
	r.answers = appendLast(r.answers, a, window)
	if a.isLate {
		r.silent(now, a.rtt, others)
		if cause := r.slowness(); cause != None {
			r.blame(now, cause)
		}
	}
	r.counted = 0
}

// lost adds the loss of a connection.
func (r *record) lost(now time.Time, others norm) {
	r.silent(now, unsteadyStalls/2*stallAfter, others)
	r.counted = 0
}

// silent notes for how long a late answer is missing. If other nodes stall about as often, the judge is the unsteady one.
func (r *record) silent(now time.Time, d time.Duration, others norm) {
	for ; r.counted < int(min(d/stallAfter, unsteadyStalls-1)); r.counted++ {
		r.stalls = appendLast(r.stalls, now, 4*unsteadyStalls)
		if stalls := r.stallsAt(now); stalls >= unsteadyStalls && stalls > 2*others.stalls {
			r.blame(now, Unsteady)
		}
	}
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
	case count < slowAnswers:
		return None
	case disk > rtt:
		return Disk
	case late > rtt/3:
		return Processor
	}
	return Link
}

// blame notes evidence of an illness.
func (r *record) blame(now time.Time, cause Cause) {
	switch well := now.Sub(r.seenAt.Add(r.hold)); {
	case well > relapseWithin:
		r.hold = leastHold
	case well > 0:
		r.hold = min(2*r.hold, mostHold)
	}
	r.cause, r.seenAt = cause, now
}

// opinion returns what the judge says of the node.
func (r *record) opinion(now time.Time) (o opinion, isIll bool) {
	age := now.Sub(r.seenAt)
	return opinion{r.cause, age < freshFor}, age <= r.hold
}

// appendLast appends to a list, and keeps its last elements.
func appendLast[T any](list []T, element T, most int) []T {
	if len(list) == most {
		list = slices.Delete(list, 0, 1)
	}
	return append(list, element)
}
