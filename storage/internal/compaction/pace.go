package compaction

import "time"

const (
	// busyRate is the number of writes per second from which background work pauses. At a lower
	// rate the processor is mostly idle, and the work finishes sooner without pauses.
	busyRate = 100
	// maxRest limits one pause. If the work took long because the whole machine stalled, a long
	// pause would not help.
	maxRest = 20 * time.Millisecond
	// restRatio is the ratio of pause to work when nothing is urgent. The work then uses a quarter
	// of one processor.
	restRatio = 3
)

// Rest returns how long a flush or compaction should pause after it has worked for some time, so
// that clients get the processor. elapsed is the time since its last pause began, and writes the
// number of writes in that time. headroom is the distance from the point at which writers must
// wait, from 0 to 1.
//
// The pauses matter most when several replicas of a partition share a machine. They get the same
// writes, so they flush and compact at the same time. Without pauses their clients wait for several
// seconds.
func Rest(worked, elapsed time.Duration, writes uint64, headroom float64) time.Duration {
	if headroom <= 0 || float64(writes) < busyRate*elapsed.Seconds() {
		return 0
	}
	return Pause(worked, headroom)
}

// Pause is Rest for work that pauses whether clients write or not.
func Pause(worked time.Duration, headroom float64) time.Duration {
	return min(time.Duration(restRatio*min(headroom, 1)*float64(worked)), maxRest)
}

// Room returns the headroom argument of Rest for a compaction. A compaction starts at trigger
// tables in level 0, flushes wait at stop tables, and level 0 now holds tables. The result reaches
// 0 at a quarter of the way from trigger to stop. From there on the compaction does not pause, and
// has most of the distance left to catch up.
func Room(trigger, stop, tables int) float64 {
	most := (3*trigger + stop) / 4
	return float64(most-tables) / float64(max(most-trigger, 1))
}
