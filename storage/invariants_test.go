//go:build invariants

package storage

import (
	"testing"

	"kvstore/storage/invariant/invarianttest"
	"kvstore/storage/manifest"
)

func TestSequenceNumbersMustRise(t *testing.T) {
	d := &DB{seq: 7}
	invarianttest.ExpectPanic(t, "storage: a sequence number does not rise", func() { d.publishWrites(7) })
}

func TestTablesOfASortedLevelMustNotOverlap(t *testing.T) {
	var tables []*table
	for _, bounds := range []string{"am", "mz"} {
		tables = append(tables, &table{Table: manifest.Table{Level: 1, Smallest: []byte(bounds[:1]), Largest: []byte(bounds[1:])}})
	}
	invarianttest.ExpectPanic(t, "storage: tables of a sorted level overlap", func() { new(version).edited(&change{added: tables}) })
}

// An engine without goroutines and files commits an operation that it has never logged.
func TestCommitMustCoverItsWrites(t *testing.T) {
	d := &DB{}
	d.log.mu = newIOMutex()
	d.visible.Store(1)
	invarianttest.ExpectPanic(t, "storage: a commit ends before the log has its writes", func() { _ = d.Commit() })
	d.SyncTo(1, func(error) {})
	invarianttest.ExpectPanic(t, "storage: a commit ends before the disk has its writes", func() { d.serveCommits(false) })
}
