package coordinator

import (
	"slices"
	"testing"
)

func TestParkedRequestResumesOnce(t *testing.T) {
	var p pending
	var got []timer
	id, _ := p.Park(ResumeFunc(func(why timer) { got = append(got, why) }), 10)
	w := p.Find(id)
	w.Lost(id, 1)
	w.Wake(id, timerRing)
	w.Wake(id, timerDeadline)
	if !slices.Equal(got, []timer{timerRing}) || p.Count() != 0 {
		t.Errorf("resumed for %v, and %d requests wait", got, p.Count())
	}
}
