package jobs

import (
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestAJobOnDemandFailsOnlyWhileItIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b Board
		for i, step := range []struct {
			result error
			wait   time.Duration
			want   int
		}{{io.EOF, Patience, 0}, {io.EOF, Lapse, 1}, {io.EOF, Lapse + 1, 0}, {io.EOF, Patience, 0}, {io.EOF, 0, 1}, {nil, 0, 0}} {
			b.NoteOnDemand("eviction", step.result)
			if time.Sleep(step.wait); len(b.Failing()) != step.want {
				t.Errorf("after step %d these jobs fail: %v", i, b.Failing())
			}
		}
	})
}
