package sideline

import (
	"encoding/json"
	"testing"

	"kvstore/cluster/ring"
	"kvstore/tests/pinned"
)

func TestPinned060Messages(t *testing.T) {
	b, _ := json.Marshal([]any{askReview, askCondition, askDisconnect, condition{ID: 1, Refuses: true, Lacks: true, Unreached: []ring.NodeID{2}}})
	pinned.Open(t).Check("requests and condition", b)
}
