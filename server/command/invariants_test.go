//go:build invariants

package command

import (
	"testing"

	"kvstore/cluster/op"
)

func TestInternalErrorStopsTheBuildWithInvariants(t *testing.T) {
	stats := newFamily(t, 1).env.Stats
	stats.CountError(AppendError(nil, op.ErrContended))
	defer func() {
		if recover() == nil {
			t.Error("a client would have got an internal error")
		}
	}()
	stats.CountError(AppendError(nil, op.ErrBehind))
}
