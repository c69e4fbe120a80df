package command

import (
	"fmt"
	"maps"
	"strings"
	"testing"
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
