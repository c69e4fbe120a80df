package sim

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/tests/need"
)

// A new leader keeps a value beyond its deadline. A client that caches it then must hear of its end.
func TestCacheDropsLingeringStrictKey(t *testing.T) {
	need.Long(t)
	listenerScenes(t, func(s *scene, _ *rand.Rand) {
		list, invalidated := s.preferenceList("lock"), false
		reader := s.listen(list[2])
		reader.pushed = func(redcon.RESP) { invalidated = true }
		reader.do("hello 3")
		reader.do("client tracking on")
		reader.do("quorum set strict")
		reader.do("set lock x px 2000")
		s.machines[list[0]].kill()
		s.runFor(2300 * time.Millisecond)
		reader.do("get lock") // begins the term
		s.runFor(200 * time.Millisecond)
		cached := reader.do("get lock").String()
		invalidated = false
		if s.runFor(time.Second); cached != "x" || !invalidated {
			s.t.Errorf("the client has cached %q; invalidated: %v", cached, invalidated)
		}
	})
}
