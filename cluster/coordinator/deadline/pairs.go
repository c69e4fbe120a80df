package deadline

import (
	"time"

	"kvstore/cluster/quorum"
)

const (
	// Every is the usual time between two messages of a node that gets on. It is well below quorum.SilentAfter, so
	// such a node does not count as silent.
	Every = 100 * time.Millisecond
	// Long is the wait from which work counts as a backlog. Its writers hear of it before they ask fallbacks.
	Long = quorum.FallbackAfter / 2
	// Limit is how long a request may wait for backlogs, and for rings. It ends those that a busy node has lost.
	Limit = 30 * time.Second
	// Allowance is how long after telling of its backlog a node may begin a write. A longer time between two such
	// messages is a gap.
	Allowance = time.Second
	// Lease is how long after such a message a sender waits. The next one may be held up on its way.
	Lease = Allowance + quorum.LapseAfter + Every
)

// IsPatient reports whether a request with a timeout can wait its turn at another node. The first message of that node
// has to arrive in time, and pings show only after quorum.LapseAfter that it is held up.
func IsPatient(timeout time.Duration) bool { return timeout >= Every+quorum.LapseAfter }

// SentSign is for the receiver of a request, which has just said that the request still runs. That counts only if the
// message, which takes up to travel, finds the sender waiting.
func (d *Deadline) SentSign(now time.Time, travel time.Duration) {
	if d.Left(now) > travel {
		d.HeardSign(now)
	}
}

// HeardSign is for the sender of a request, which has just got that message.
func (d *Deadline) HeardSign(now time.Time) { d.AllowProgress(now, quorum.AbandonAfter) }

// Series is the messages by which a node has told another one of its backlog, since the last gap.
type Series struct{ first, last time.Time }

// With returns the series after one more message, which has left between two times.
func (s Series) With(from, to time.Time) Series {
	if to.Sub(s.last) > Allowance {
		s.first = to
	}
	return Series{s.first, from}
}

// Last returns the time of the last message, or the zero time.
func (s Series) Last() time.Time { return s.last }

// SentBacklog is for the receiver of a write that was sent at a time. Its sender has been told, and keeps to
// HeardBacklog.
func (d *Deadline) SentBacklog(sent time.Time, told Series) {
	until, isHeard := told.last.Add(Allowance), d.Left(told.first) >= quorum.LapseAfter
	if isHeard && until.Sub(sent) < Limit-Lease {
		d.move(Progress, until)
	}
}

// HeardBacklog is for the sender of a request, which waits for a node that has last told of its backlog at heard.
func (d *Deadline) HeardBacklog(sent, heard time.Time) { d.move(Progress, BacklogEnd(sent, heard)) }

// BacklogEnd returns the time to which HeardBacklog moves a deadline.
func BacklogEnd(sent, heard time.Time) time.Time {
	if limit := sent.Add(Limit); heard.Add(Lease).After(limit) {
		return limit
	}
	return heard.Add(Lease)
}

// Attempt is one try of a request. It has failed for lack of time, and has had no effect.
type Attempt struct {
	Sent, Began time.Time // of the request, and of this attempt
	Timeout     time.Duration
}

// AllowRepeat leaves a whole timeout for another attempt if this one has waited while a backlog moved, and reports
// whether it has. heard is when any node has last told of one.
func (d *Deadline) AllowRepeat(now time.Time, a Attempt, heard time.Time) bool {
	hasWaited := now.Sub(a.Began) > quorum.SilentAfter && heard.After(a.Began)
	if !hasWaited || now.Sub(a.Sent) >= Limit {
		return false
	}
	d.AllowProgress(now, a.Timeout)
	return true
}
