package sim

import (
	"testing"
	"time"
)

// During a cut a collection expires on one side. The other side does not know of its TTL, and removes an element later.
func TestKeysListsNoKeyThatAMergeHasEmptied(t *testing.T) {
	inTwoCentres(t, func(s *scene) {
		east, west := s.listen(0), s.listen(1)
		east.do("sadd set a b")
		s.runFor(time.Second)
		s.strikeCentre(Strike{Fault: IsolateCentre, Length: 5 * time.Second})
		east.do("pexpire set 100")
		s.runFor(time.Second)
		west.do("srem set a")
		s.runFor(15 * time.Second)
		for _, l := range []*listener{east, west} {
			if kind, keys := l.do("type set").String(), l.do("keys *"); kind != "none" || keys.Count != 0 {
				t.Errorf("TYPE answers %s, and KEYS %q", kind, keys.Raw)
			}
		}
	})
}
