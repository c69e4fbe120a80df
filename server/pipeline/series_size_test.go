package pipeline

import (
	"testing"
	"time"

	"kvstore/cluster/op"
)

type distantCluster struct {
	Requests
	distance time.Duration
}

func (c *distantCluster) MinRoundTrip() time.Duration { return c.distance }

func TestSeriesGrowsWithTheTimeOfAWrite(t *testing.T) {
	for distance, most := range map[time.Duration]int{0: 48 << 10, 2 * time.Millisecond: 144 << 10, time.Second: 240 << 10} {
		s := &Shared{Options: Options{Requests: &distantCluster{distance: distance}}}
		if !s.fitsSeries(most) || s.fitsSeries(most+1) || s.fitsSeries(op.Large) {
			t.Errorf("with writes of %v, a series does not end at %d bytes", distance, most)
		}
	}
}
