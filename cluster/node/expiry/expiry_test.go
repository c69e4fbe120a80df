package expiry

import (
	"testing"
	"time"
)

func TestDuty(t *testing.T) {
	var b Book
	now := time.UnixMilli(100_000)
	b.Note(append(Span{First: 4, Last: 7, From: 90_000, To: 99_000}.Append(nil), 0xff), now)
	for _, c := range []struct {
		name      string
		deadline  int64
		isPrimary bool
		after     time.Duration
		want      Duty
	}{
		{"in the span", 98_999, false, 0, Strike},
		{"in the span, at a new primary", 90_000, true, time.Hour, Strike},
		{"behind it", 99_000, false, overdueAfter - time.Millisecond, Wait},
		{"behind it, at the primary", 99_000, true, 0, Report},
		{"behind it, after silence", 99_000, false, overdueAfter, Report},
		{"long after it, in a quiet time", 200_000, false, 101 * time.Second, Wait},
		{"in the span, after the clock was set back", 95_000, true, -4 * time.Second, Report},
		{"before the primary has started", 89_999, false, 0, Report},
	} {
		if got := b.Duty(7, c.deadline, c.isPrimary, now.Add(c.after)); got != c.want {
			t.Errorf("%s: duty %d, want %d", c.name, got, c.want)
		}
	}
	if got := b.Duty(8, 98_999, false, now); got != Wait {
		t.Errorf("another slot: duty %d", got)
	}
}
