package migrate

import (
	"fmt"
	"maps"
	"slices"

	"kvstore/resp/client"
)

// beginLookout makes the writer track the target. It comes after the snapshot, which other connections load.
func (a *applier) beginLookout() {
	a.writer.close()
	a.lookout = &lookout{to: a.to, notes: a.notes, noticed: notices{of: a.from.shards[a.shard]}}
	a.writer.lookout = a.lookout
}

// endLookout leaves the target to the application, whose writes then no longer pay for tracking.
func (a *applier) endLookout() {
	a.writer.close()
	a.writer.lookout = nil
}

// noteDatabase notes that a database has keys on either side.
func (a *applier) noteDatabase(db int) {
	if !slices.Contains(a.usedDatabases, db) && a.to.hasDatabase(db) {
		a.usedDatabases = append(a.usedDatabases, db)
	}
}

// verifyNoticed verifies the keys that have changed in the target without the move. A notice names no database, so it
// tries each that either side uses.
func (a *applier) verifyNoticed() error {
	var names [][]byte
	var dbs []int
	err := a.writer.once(func(*client.Conn) (err error) {
		var all bool
		if names, dbs, all, err = a.lookout.take(); all {
			a.pass, a.trustsLengths = pass{}, false
		}
		return err
	})
	if err != nil || len(names) == 0 {
		return err
	}
	for _, db := range dbs {
		a.noteDatabase(db)
	}
	noticed := keySet{}
	for _, db := range a.usedDatabases {
		for _, name := range names {
			k := key{db, string(name)}
			if !a.mayDiffer(k) {
				a.foreign[k] = struct{}{}
			}
			a.touched[k], noticed[k] = struct{}{}, struct{}{}
		}
	}
	if err := a.verifier.whole(); err != nil {
		return err
	}
	return a.verifyAll(maps.Keys(noticed))
}

// confirmTarget returns an error if another client has written to the target since settle.
func (a *applier) confirmTarget() error {
	repaired, large := a.repaired, maps.Clone(a.large)
	err := a.verifyNoticed()
	if a.large = large; err != nil || a.repaired == repaired { // the fields of a large hash may never stop expiring
		return err
	}
	return fatal{fmt.Errorf("another client still writes to kvstore; stop it, and repeat the command\n%s", a.lookout.findings())}
}
