package server

import (
	"testing"
	"time"
)

func TestRivalsCountForAWhileAfterTheirEnd(t *testing.T) {
	var r rivals
	began := time.Now()
	for want := range 4 {
		if got := r.meet(began, true); got != want {
			t.Errorf("a series has %d rivals, want %d", got, want)
		}
	}
	for range 4 {
		r.end()
	}
	for i, want := range []int{3, 3, 3, 3, 0} {
		later := time.Duration(i) * rivalsLast / 2
		if got := r.meet(began.Add(later), true); got != want {
			t.Errorf("after %v a lone series has %d rivals, want %d", later, got, want)
		}
		r.end()
	}
}

func TestReadersHaveRivalsAndAreNone(t *testing.T) {
	var r rivals
	now := time.Now()
	r.meet(now, true)
	for range 3 {
		if got := r.meet(now, false); got != 1 {
			t.Errorf("a reader beside one writer has %d rivals", got)
		}
	}
}
