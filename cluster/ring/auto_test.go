package ring

import (
	"strings"
	"testing"
)

// TestOnlyAutomaticRemovalsSaySo checks the reason for which a returning node deletes its data. Node
// 2 stays a Removed member, and node 3 is Gone at once.
func TestOnlyAutomaticRemovalsSaySo(t *testing.T) {
	for _, c := range []struct{ auto, protected bool }{{false, true}, {true, false}, {true, true}} {
		r, _, err := Build(nil, []Member{{ID: 1, Name: "a", Weight: 1}, {ID: 2, Name: AutoRemoved, Weight: 1}}, Options{ClusterID: 1, N: 2, Protected: c.protected})
		if err == nil {
			r, err = Join(r, Member{ID: 3, Name: "c"}, false)
		}
		if err == nil {
			r, _, err = Replan(r, Remove{ID: 2, Auto: c.auto}, Remove{ID: 3, Auto: c.auto})
		}
		if err == nil {
			r, err = Decode(r.Encode())
		}
		if err != nil {
			t.Fatal(err)
		}
		if version := r.Encode()[len(codecMagic)]; r.Protected != c.protected || (version == 6) != c.auto {
			t.Errorf("%+v: version %d, protected %v", c, version, r.Protected)
		}
		for _, id := range []NodeID{2, 3} {
			_, joining := Join(r, Member{ID: id}, true)
			for _, why := range []error{joining, r.Refusal(id, "")} {
				if strings.HasSuffix(why.Error(), AutoRemoved) != c.auto {
					t.Errorf("%+v: %v", c, why)
				}
			}
		}
	}
}
