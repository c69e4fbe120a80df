package ring

import (
	"strings"
	"testing"

	"kvstore/config/profile"
)

func ringWith(t *testing.T, p profile.Profile) *Ring {
	t.Helper()
	self := Member{ID: 1, Incarnation: 1, Name: "n", DC: "d", Rack: "r", Weight: 1}
	r, _, err := Build(nil, []Member{self}, Options{ClusterID: 3, ClusterName: "kvstore", Partitions: 32, N: 3, Profile: p})
	return must(t)(r, err)
}

func TestProfileOutlastsEveryChange(t *testing.T) {
	for p := profile.None; p.IsValid(); p++ {
		r := ringWith(t, p)
		rebuilt, _, err := Build(r, r.Members, Options{})
		for change, next := range map[string]*Ring{
			"encoding": must(t)(Decode(r.Encode())), "build": must(t)(rebuilt, err),
			"pause": must(t)(Pause(r, true)), "restore": must(t)(Restore(r, "other", "word")),
		} {
			if next.Profile != p {
				t.Errorf("%s makes profile %d of %d", change, next.Profile, p)
			}
		}
		if version := r.Encode()[len(codecMagic)]; (version == 12) != (p != profile.None) {
			t.Errorf("a ring with profile %d has version %d", p, version)
		}
	}
}

func TestLocalPrimariesNeedDynamo(t *testing.T) {
	local, _, err := Replan(ringWith(t, profile.Dynamo), Prefer{Local: true})
	if _, err := SetProfile(must(t)(local, err), profile.MovingToRedis); err == nil || !strings.Contains(err.Error(), "prefer none") {
		t.Errorf("a move with local primaries: %v", err)
	}
	if _, _, err := Replan(ringWith(t, profile.Redis), Prefer{Local: true}); err == nil || !strings.Contains(err.Error(), "dynamo") {
		t.Errorf("local primaries with redis: %v", err)
	}
}
