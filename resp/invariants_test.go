//go:build invariants

package resp

import (
	"testing"

	"kvstore/storage/invariant/invarianttest"
)

func TestReplyMustFollowItsCommit(t *testing.T) {
	waiting := &turn{committing: true}
	invarianttest.ExpectPanic(t, "resp: a reply precedes its commit", func() { waiting.flushSealed(nil) })
}
