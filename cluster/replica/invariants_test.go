//go:build invariants

package replica_test

import (
	"testing"

	"kvstore/cluster/replica"
	"kvstore/storage/invariant/invarianttest"
	"kvstore/storage/key"
)

func TestProofIsCheckedAgainstALookup(t *testing.T) {
	a, b := openPair(t)
	b.mustTake(a.set("base"))
	p := a.set("v")
	stored := key.AppendUser(nil, uint64(theKey.Token), theKey.DB, theKey.Name)
	b.must(b.store.Set(stored, a.set("unknown to the sum").object, 0))
	invarianttest.ExpectPanic(t, "replica: a proof holds for another record", func() {
		b.NewGroup().LoadProved(new(replica.Scratch), theKey, p, false)
	})
}
