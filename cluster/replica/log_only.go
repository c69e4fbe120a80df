package replica

import (
	"errors"

	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/key"
)

// ErrOnlyByLog refuses a record of another node that has not come through the replicated log.
var ErrOnlyByLog = errors.New("the keys of this database change only through the replicated log")

// LeaveToLog makes a Log the only source of other nodes' records in the strict databases. So their store is exactly the
// state at the applied index. The horizons of anti-entropy no longer count there either, because an entry that this copy
// has not applied yet may be older. Their dead records therefore stay.
func (r *Replica) LeaveToLog() { r.isLeftToLog.Store(true) }

// IsLeftToLog reports whether LeaveToLog covers a database.
func (r *Replica) IsLeftToLog(db uint8) bool {
	return r.isLeftToLog.Load() && key.IsOfClients(db) && db != key.Sloppy
}

// outdatedFor is outdated for one key.
func (r *Replica) outdatedFor(k Key) hlc.Timestamp {
	if r.IsLeftToLog(k.DB) {
		return 0
	}
	return r.outdated(k.Token)
}
