package keyspace

import (
	"errors"
	"fmt"
	"testing"

	"kvstore/cluster/op"
	"kvstore/cluster/rpc"
	"kvstore/cluster/rpc/call"
)

// A connection may end before a call is sent, or afterwards. Clients get the error that they may repeat in both cases.
func TestMissingReplicaIsNoQuorum(t *testing.T) {
	for _, cause := range []error{call.ErrLost, rpc.ErrUnreachable} {
		if err := refusal(fmt.Errorf("ask node n3: %w", cause)); !errors.Is(err, op.ErrNoQuorum) {
			t.Errorf("%v is not %v", err, op.ErrNoQuorum)
		}
	}
}
