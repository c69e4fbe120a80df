package engine

import (
	"testing"

	"kvstore/cluster/op"
	"kvstore/cluster/vclock"
	"kvstore/storage"
)

// Damage that the engine reports is damage to the replica too, so that records of other nodes
// replace what is lost.
func TestDamageIsKnownAsSuch(t *testing.T) {
	t.Parallel()
	engine := Error(&storage.CorruptError{File: "000001.sst", Reason: "the checksum does not match"})
	for err, want := range map[error]bool{engine: true, vclock.ErrCorrupt: true, op.ErrFull: false, nil: false} {
		if IsDamage(err) != want {
			t.Errorf("%v: %v, want %v", err, IsDamage(err), want)
		}
	}
}
