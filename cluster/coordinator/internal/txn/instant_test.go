package txn

import (
	"testing"
	"time"

	"kvstore/cluster/internal/codec"
)

func TestBranchFollowsTheClockOfItsRunOnlyIfThatIsCredible(t *testing.T) {
	const age, transit = 40 * time.Millisecond, 3 * time.Millisecond
	sent := instant{time.UnixMicro(1_800_000_000_123_456), age}
	r := codec.NewReader(sent.append(nil))
	received := readInstant(&r)
	for skew, want := range map[time.Duration]time.Duration{ // of the branch's clock
		0:            age + transit,
		trustedSkew:  age + transit + trustedSkew,
		-trustedSkew: age + transit - trustedSkew,
		time.Minute:  age + transit + trustedSkew,
		-time.Minute: age - trustedSkew,
	} {
		if got := received.ageAt(sent.wall.Add(age+transit+skew), transit); got != want {
			t.Errorf("with a skew of %v the run is %v old, want %v", skew, got, want)
		}
	}
}
