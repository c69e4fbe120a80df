package evict

import (
	"slices"
	"time"

	"kvstore/cluster/ring"
	"kvstore/storage/key"
)

// ProtectionProtocol is the first protocol version whose nodes know Limit.Protected.
const ProtectionProtocol = 15

// Databases is a set of databases, with a bit for each value of the byte that they have in keys.
type Databases [256 / 8]byte

// AllBut returns the databases of clients, except those with some numbers.
func AllBut(numbers ...int) (d Databases) {
	for number := range key.MaxDatabases {
		if db := key.DatabaseByte(number); !slices.Contains(numbers, number) {
			d[db/8] |= 1 << (db % 8)
		}
	}
	return d
}

// Has reports whether the set has a database.
func (d Databases) Has(db uint8) bool { return d[db/8]>>(db%8)&1 != 0 }

// IsEmpty reports whether the set has no database.
func (d Databases) IsEmpty() bool { return d == Databases{} }

// Protected returns the databases that this node or any reporting member protects. So while a setting spreads, a
// node that has it loses no key to one that lacks it.
func (e *Evictor) Protected() Databases {
	e.mu.Lock()
	defer e.mu.Unlock()
	all := e.limit.Protected
	for _, r := range e.reports {
		for i, bits := range r.Protected {
			all[i] |= bits
		}
	}
	return all
}

// firstReportsWithin bounds the wait for reports, which absent members and those without a limit never send. It is
// below stuckAfter.
const firstReportsWithin = 2 * reportEvery

// awaitsReports reports whether this node has run too briefly to know what its co-replicas protect.
func (e *Evictor) awaitsReports(r *ring.Ring, uptime time.Duration) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	isSilent := func(id ring.NodeID) bool { return id != e.o.Self && e.reports[id].at.IsZero() }
	return uptime < firstReportsWithin && slices.ContainsFunc(r.CoReplicas(e.o.Self), isSilent)
}

// MayLoseAnyKey reports whether the settings allow the eviction of all keys that are not strict.
func (e *Evictor) MayLoseAnyKey() bool { return e.Policy() == AllKeysLRU && e.Protected().IsEmpty() }

// SparesDatabases reports whether the policy would evict further keys if no database were protected.
func (e *Evictor) SparesDatabases() bool { return e.Policy() != NoEviction && !e.Protected().IsEmpty() }
