package harness

import "testing"

func TestBusyShare(t *testing.T) {
	before, after := "cpu  100 0 50 1000 10 0 0 0 7 0\ncpu0 1 1 1 1\n", "cpu  130 0 60 1140 20 0 5 5 27 0\ncpu0 9 9 9 9\n"
	if got := busyShare([]byte(before), []byte(after)); got != 0.25 {
		t.Errorf("got %v, want 0.25", got)
	}
	if got := shareOf([]byte(before), []byte(after), stolenColumn); got != 0.025 {
		t.Errorf("the host has withheld %v, want 0.025", got)
	}
}

func TestIsIdle(t *testing.T) {
	if !isIdle(0.05, 0.9, 2) || isIdle(0.5, 0.9, 2) || isIdle(0.05, 9.88, 2) {
		t.Error("an idle machine has free processors, and has had them for a while")
	}
}
