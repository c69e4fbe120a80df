package health

import (
	"encoding/binary"
	"time"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/liveness"
	"kvstore/cluster/vclock/hlc"
)

// Report is what a node says of itself in its answer to a ping. Its bytes are seven varints, in the order of the
// fields and with durations in microseconds. Later releases may add more.
type Report struct {
	Clock hlc.Timestamp // see hlc.Clock.Present
	Disk  time.Duration // how long an answer waits for the log
	Late  time.Duration // how late the node's timers fire
	// Work is the processor time that the node uses in a second.
	Work time.Duration
	// Busy is for how long the node's own work may have kept the ping waiting.
	Busy time.Duration
	// Wall is the clock of its machine, and Slowest that of skew.Gauge, in Unix nanoseconds.
	Wall, Slowest int64
}

// Append appends the bytes of the report.
func (r Report) Append(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(r.Clock))
	for _, d := range []time.Duration{r.Disk, r.Late, r.Work, r.Busy} {
		b = binary.AppendUvarint(b, uint64(d.Microseconds()))
	}
	return binary.AppendUvarint(binary.AppendUvarint(b, uint64(r.Wall)), uint64(r.Slowest))
}

func decodeReport(b []byte) (r Report, ok bool) {
	in := codec.NewReader(b)
	r.Clock = hlc.Timestamp(in.Uvarint())
	next := func() time.Duration {
		return time.Duration(min(in.Uvarint(), uint64(time.Hour/time.Microsecond))) * time.Microsecond
	}
	r.Disk, r.Late, r.Work, r.Busy = next(), next(), next(), next()
	r.Wall, r.Slowest = int64(in.Uvarint()), int64(in.Uvarint())
	return r, !in.Failed()
}

// excuse returns how late load may make the answer of a node. Only delays that the node has measured in itself
// count, because a leader always has more work than its judge.
func (r Report) excuse(judge Report) time.Duration {
	switch {
	case !r.isBusierThan(judge):
		return 0
	case r.isThrottled(): // Late is only a sample of its waits for a processor
		return liveness.QuietAfter
	}
	return min(liveness.LeastLate+r.Late+r.Busy+r.Disk, liveness.QuietAfter)
}

// leastWork is the Work below which load delays no answer.
const leastWork = 100 * time.Millisecond

// isBusierThan reports whether load may explain why a node answers later than others. A node that is denied
// processor time does less work, not more.
func (r Report) isBusierThan(judge Report) bool {
	return r.Work >= leastWork && (r.Work > judge.Work+judge.Work/4 || r.isThrottled() && r.Work >= judge.Work)
}

// isThrottled reports whether the node waits for a processor.
func (r Report) isThrottled() bool { return r.Late >= liveness.LeastLate }

// worksLike reports whether a node waits for a processor although it does half the work of a judge, or more.
func (r Report) worksLike(judge Report) bool { return r.isThrottled() && r.Work >= judge.Work/2 }

// silentFor returns the answer of a node that has sent this report last, as far as a silence tells of it.
func (r Report) silentFor(d time.Duration) answer {
	r.Disk, r.Busy = 0, d
	return answer{Report: r, rtt: d}
}

// skewAfter returns how far the clock of a report is ahead of this node's, or 0 if nodes accept that. The report is
// up to rtt old. If that leaves the answer open, it stays as it was.
func (r Report) skewAfter(was time.Duration, own Report, rtt time.Duration) time.Duration {
	least := time.Duration(r.Wall - own.Wall)
	switch bound := hlc.MaxAhead; {
	case least > bound:
		return least
	case least < -bound-rtt:
		return least + rtt
	case least >= -bound && least+rtt <= bound:
		return 0
	}
	return was
}
