package op

import (
	"time"

	"kvstore/cluster/vclock"
)

// LongRun is the run time from which a command is told apart from the others of its transaction.
const LongRun = 100 * time.Microsecond

// An operation with a record and arguments up to these sizes ends well within LongRun, so it is not worth a clock.
const (
	QuickBytes = 4 << 10
	quickArgs  = 64
)

// StartTiming precedes the run of the step on an object whose record has a size. EndTiming takes the result.
func (s *Step) StartTiming(o *vclock.Object, size int) (began time.Time) {
	isLarge := len(o.Collection.Tree) > 0 || o.Omitted > 0 || size > QuickBytes
	if isLarge || len(s.Args) > quickArgs {
		return time.Now()
	}
	return began
}

// EndTiming sets Took.
func (s *Step) EndTiming(began time.Time) {
	if began != (time.Time{}) { // unlike IsZero, this lets the compiler inline the method
		s.noteTime(began)
	}
}

func (s *Step) noteTime(began time.Time) {
	if took := time.Since(began); took >= LongRun {
		s.Took = took
	}
}

// Finding encodes Found and Took for another node: 0 for a missing key, else 1 plus the microseconds.
func (s *Step) Finding() int {
	if !s.Found {
		return 0
	}
	return 1 + int(s.Took/time.Microsecond)
}

// SetFinding decodes the result of Finding.
func (s *Step) SetFinding(n uint64) {
	s.Found, s.Took = n != 0, time.Duration(max(n, 1)-1)*time.Microsecond
}
