package replica

import (
	"errors"

	"kvstore/storage/key"
)

// ErrOnlyByLog refuses a record of another node that has come neither through the replicated log nor by anti-entropy.
var ErrOnlyByLog = errors.New("the keys of this database change only through the replicated log")

// IsLogged reports whether the keys of a database go through the log of their partition, if that has one. Journals do.
func IsLogged(db uint8) bool { return IsDatabase(db) && db != key.Sloppy }

// LeaveToLog refuses hints, read repair and replication for the logged databases, which could bring the store ahead of its
// log. Anti-entropy asks the log itself, and is known by MergeRule.Whole.
func (r *Replica) LeaveToLog() { r.isLeftToLog.Store(true) }

// leavesToLog reports whether LeaveToLog refuses a merge.
func (r *Replica) leavesToLog(k Key, rule MergeRule) bool {
	return r.isLeftToLog.Load() && IsLogged(k.DB) && !rule.isOfLog && !rule.Whole
}
