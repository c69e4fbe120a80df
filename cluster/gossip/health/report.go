package health

import (
	"encoding/binary"
	"time"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/vclock/hlc"
)

// Report is what a node says of itself in its answer to a ping. Its bytes are four varints, in the order of the
// fields and with times in microseconds. Later releases may add more.
type Report struct {
	Clock hlc.Timestamp // see hlc.Clock.Present
	Disk  time.Duration // how long an answer waits for the log
	Late  time.Duration // how late the node's timers fire
	// Work is the processor time that the node uses in a second.
	Work time.Duration
}

// Append appends the bytes of the report.
func (r Report) Append(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(r.Clock))
	for _, d := range []time.Duration{r.Disk, r.Late, r.Work} {
		b = binary.AppendUvarint(b, uint64(d.Microseconds()))
	}
	return b
}

func decodeReport(b []byte) (r Report, ok bool) {
	in := codec.NewReader(b)
	r.Clock = hlc.Timestamp(in.Uvarint())
	for _, d := range []*time.Duration{&r.Disk, &r.Late, &r.Work} {
		*d = time.Duration(min(in.Uvarint(), uint64(time.Hour/time.Microsecond))) * time.Microsecond
	}
	return r, !in.Failed()
}

// leastWork is the Work below which load delays no answer.
const leastWork = 100 * time.Millisecond

// isBusierThan reports whether load may explain why a node answers later than others. A node that is denied
// processor time does less work, not more.
func (r Report) isBusierThan(judge Report) bool {
	return r.Work >= leastWork && (r.Work > judge.Work+judge.Work/4 || r.isThrottled() && r.Work >= judge.Work)
}

// isThrottled reports whether the node waits for a processor.
func (r Report) isThrottled() bool { return r.Late >= leastLate }

// worksLike reports whether a node waits for a processor although it does half the work of a judge, or more.
func (r Report) worksLike(judge Report) bool { return r.isThrottled() && r.Work >= judge.Work/2 }

// silentFor returns the answer of a node that has sent this report last, as far as a silence tells of it.
func (r Report) silentFor(d time.Duration) answer {
	r.Disk = 0
	return answer{Report: r, rtt: d}
}

// skewAfter returns how far the clock of a report is ahead of this node's, or 0 if nodes accept that. The report is
// up to rtt old. If that leaves the answer open, it stays as it was.
func (r Report) skewAfter(was time.Duration, own hlc.Timestamp, rtt time.Duration) time.Duration {
	least := r.Clock.Time().Sub(own.Time())
	switch bound := hlc.DefaultMaxAhead; {
	case least > bound:
		return least
	case least < -bound-rtt:
		return least + rtt
	case least >= -bound && least+rtt <= bound:
		return 0
	}
	return was
}
