package coordinator

import "testing"

// Most forwarded writes end without a message, because their origin has answered its client.
func TestEndOfForwardedWriteAllocatesNothing(t *testing.T) {
	j := new(Job)
	j.To.OriginPos, j.replySent = 1, true
	if n := testing.AllocsPerRun(1000, func() { j.answerOrigin(nil) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}
