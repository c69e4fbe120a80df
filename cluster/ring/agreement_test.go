package ring

import (
	"errors"
	"testing"

	"kvstore/config/profile"
)

func TestOnlyTheNextRingEndsASwitch(t *testing.T) {
	begun := must(t)(BeginSwitch(ringWith(t, profile.Redis)))
	aborted := must(t)(Renew(begun))
	if aborted.Agreement != ByRegisters || aborted.Preparing {
		t.Errorf("after another ring: %v, preparing: %v", aborted.Agreement, aborted.Preparing)
	}
	for _, later := range []*Ring{aborted, must(t)(BeginSwitch(aborted)), must(t)(Prepare(begun))} {
		if _, err := EndSwitch(later, begun); !errors.Is(err, ErrStale) {
			t.Errorf("the end in epoch %d of a switch in %d: %v", later.Epoch, begun.Epoch, err)
		}
	}
	if decoded := must(t)(Decode(begun.Encode())); !must(t)(EndSwitch(decoded, begun)).BeginsLogs(begun) {
		t.Error("the next ring has no logs")
	}
}

func TestLogsOutlastEveryChange(t *testing.T) {
	begun := must(t)(BeginSwitch(ringWith(t, profile.Redis)))
	r := must(t)(EndSwitch(begun, begun))
	rebuilt, _, err := Build(r, r.Members, Options{})
	for change, next := range map[string]*Ring{
		"encoding": must(t)(Decode(r.Encode())), "build": must(t)(rebuilt, err),
		"pause": must(t)(Pause(r, true)), "restore": must(t)(Restore(r, "other", "word")),
	} {
		if next.Agreement != ByLogs {
			t.Errorf("after the %s writes are decided by %v", change, next.Agreement)
		}
	}
	if _, err := BeginSwitch(r); err == nil {
		t.Error("a ring with logs switches again")
	}
}

func TestOnlyStrictProfilesGetLogsForAllKeys(t *testing.T) {
	if _, err := BeginSwitch(ringWith(t, profile.None)); err == nil {
		t.Error("a ring without a profile switches")
	}
	for _, p := range []profile.Profile{profile.Dynamo, profile.MovingToRedis} {
		begun := must(t)(BeginSwitch(ringWith(t, p)))
		if r := must(t)(Decode(must(t)(EndSwitch(begun, begun)).Encode())); r.Agreement != ByMixedLogs || !r.BeginsLogs(begun) {
			t.Errorf("a ring with profile %d switches to %v", p, r.Agreement)
		}
	}
}
