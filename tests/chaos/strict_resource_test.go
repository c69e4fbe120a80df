package chaos

import (
	"testing"
	"time"
)

func TestResource(t *testing.T) {
	for name, c := range map[string]struct {
		second grant
		want   [3]int // accepted, refused, violations
	}{
		"the same holder":       {grant{token: "a", number: 5}, [3]int{2, 0, 0}},
		"the next holder":       {grant{token: "b", number: 6}, [3]int{2, 0, 0}},
		"an expired holder":     {grant{token: "b", number: 4}, [3]int{1, 1, 0}},
		"two holders at a time": {grant{token: "b", number: 4, until: time.Now().Add(time.Hour)}, [3]int{1, 0, 1}},
		"one number twice":      {grant{token: "b", number: 5}, [3]int{1, 0, 1}},
	} {
		var r resource
		r.write(grant{token: "a", number: 5})
		r.write(c.second)
		if got := [3]int{r.accepted, r.refused, len(r.violations)}; got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}
