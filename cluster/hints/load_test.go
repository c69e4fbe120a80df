package hints

import (
	"testing"
	"time"

	"kvstore/cluster/internal/pace"
)

// Clients come before hints, and hints before repair: a load that slows hints also slows repair,
// but not the other way round.
func TestLoadPriorities(t *testing.T) {
	for _, c := range []struct {
		name string
		load pace.Load
		busy bool // repair runs at half its rate
		rate int  // hints a second, 0 for no limit
	}{
		{"idle", pace.Load{}, false, 0},
		{"clients", pace.Load{Requests: 5000}, false, busyRate},
		{"many clients", pace.Load{Requests: 5000, Waiting: 1000}, true, busyRate},
		{"late", pace.Load{Requests: 5000, Late: 5 * time.Millisecond}, true, busyRate},
		{"much too late", pace.Load{Requests: 5000, Late: time.Second}, true, starvedRate},
		{"a disk that is behind", pace.Load{Requests: 5000, Pressed: true}, true, starvedRate},
	} {
		var g Granter
		now := time.Unix(1000, 0)
		pause := g.Grant(now, c.load, 100).Pause
		want := time.Duration(0)
		if c.rate > 0 {
			want = 100 * time.Second / time.Duration(c.rate)
		}
		if got := c.load.Busy(); got != c.busy || pause != want {
			t.Errorf("%s: repair gives way %v, hints pause for %v, want %v and %v", c.name, got, pause, c.busy, want)
		}
	}
}
