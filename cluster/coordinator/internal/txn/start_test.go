package txn

import "testing"

func TestPlanStart(t *testing.T) {
	for _, c := range []struct {
		name string
		txn  entrant
		want startPlan
	}{
		{"free keys", entrant{severalKeys: true, mayShare: true}, atOnce},
		{"held up on several keys", entrant{wasHeldUp: true, severalKeys: true, mayShare: true}, inGroup},
		{"held up on one key", entrant{wasHeldUp: true, mayShare: true}, byItself},
		{"behind a group", entrant{keyIsBusy: true, severalKeys: true, mayShare: true}, inGroup},
		{"one key behind a group", entrant{keyIsBusy: true, mayShare: true}, inGroup},
		{"beside a group that it cannot share", entrant{keyIsBusy: true, severalKeys: true}, atOnce},
		{"held up by that group", entrant{wasHeldUp: true, keyIsBusy: true, severalKeys: true}, byItself},
		{"large", entrant{isLong: true}, byItself},
		{"has asked for a goroutine", entrant{isLong: true, wasHeldUp: true, keyIsBusy: true, severalKeys: true, mayShare: true}, byItself},
	} {
		if got := planStart(c.txn); got != c.want {
			t.Errorf("%s: plan %d, want %d", c.name, got, c.want)
		}
	}
}
