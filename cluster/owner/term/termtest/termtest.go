// Package termtest has a table of terms for the tests of other packages.
package termtest

import (
	"kvstore/cluster/owner/term"
	"kvstore/cluster/ring"
)

// NewTable returns the table of a new node that never restarts.
func NewTable(self ring.NodeID) *term.Table {
	return term.NewTable(term.TableOptions{Self: self, Store: noStore{}, Incarnation: func() uint64 { return 1 }, Original: true, Unused: true})
}

// noStore keeps nothing.
type noStore struct{}

func (noStore) Load(ring.Partition) ([]byte, error) { return nil, nil }
func (noStore) Save(ring.Partition, []byte) error   { return nil }
func (noStore) Sync() error                         { return nil }
