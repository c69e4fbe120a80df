//go:build invariants

package journal

import (
	"testing"

	"kvstore/storage/invariant/invarianttest"
)

func TestOnlyAnExistingVersionMayBeConfirmed(t *testing.T) {
	var b Book
	b.Add(Entry{}, false)
	_, version := b.Entries()
	b.Confirm(version)
	invarianttest.ExpectPanic(t, "journal: the confirmed version exceeds the version", func() { b.Confirm(version + 1) })
}
