package inflight

import (
	"slices"
	"testing"
)

func TestParkedRequestResumesOnce(t *testing.T) {
	var p Table
	var got []Reason
	id, _ := p.Park(ResumeFunc(func(why Reason) { got = append(got, why) }), 10)
	w := p.Find(id)
	w.Lost(id, 1)
	w.Wake(id, WakeRing)
	w.Wake(id, WakeDeadline)
	if !slices.Equal(got, []Reason{WakeRing}) || p.Count() != 0 {
		t.Errorf("resumed for %v, and %d requests wait", got, p.Count())
	}
}
