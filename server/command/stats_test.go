package command

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"kvstore/cluster/op"
)

func TestOnlyOwnErrorCodesAreNamed(t *testing.T) {
	var s Stats
	s.CountError([]byte("-order:\x9f\x12 is locked\r\n"))
	for i := range 200 {
		s.CountError(fmt.Appendf(nil, "-ORDER%d is locked\r\n", i))
	}
	want := map[string]int64{"OTHER": 201}
	for _, e := range clusterErrors {
		s.CountError(AppendError(nil, e.err))
		want[strings.Fields(e.text)[0]]++
	}
	if got := s.ErrorCounts(); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestFailuresOfTheClusterCountBehindRetryCodesAndAfterAReset(t *testing.T) {
	var s Stats
	for _, err := range []error{op.ErrNoQuorum, op.ErrTimeout, op.ErrOverloaded, op.ErrChanging} {
		s.CountError(AppendError(nil, err))
		s.Reset()
		s.CountError(AppendError(nil, Retryable(err)))
	}
	s.CountError([]byte("-ERR NOQUORUM is only a word here\r\n"))
	if got := [...]int64{s.NoQuorum.Load(), s.Timeouts.Load(), s.Overloaded.Load()}; got != [...]int64{2, 2, 2} {
		t.Errorf("NOQUORUM, TIMEOUT and OVERLOADED count %v times", got)
	}
}
