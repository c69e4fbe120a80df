package node

import (
	"errors"
	"maps"
	"testing"
	"time"

	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
)

func TestAMemberWithoutAnAnswerAboutClientsIsNamed(t *testing.T) {
	f := newFlock(t)
	asker, other := f.add(), f.add()
	for asker.Ring().Member(other.id.Node) == nil || asker.Coordination.ReachOf(other.id.Node) != quorum.Up {
		time.Sleep(10 * time.Millisecond)
	}
	for _, failure := range []error{nil, errors.New("no answer")} {
		other.Clients.Serve(func(ring.NodeID, []byte) ([]byte, error) { return nil, failure })
		answer, isNamed := maps.Collect(asker.Clients.Ask(t.Context(), nil))[other.id.Node]
		if !isNamed || (answer == nil) != (failure != nil) {
			t.Errorf("after the error %v the answer is %#v, %v", failure, answer, isNamed)
		}
	}
}
