package replica

import (
	"errors"

	"kvstore/cluster/ring"
	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
	"kvstore/storage/key"
)

// ErrOnlyByLog refuses a record of another node that has come neither through the replicated log nor by anti-entropy.
var ErrOnlyByLog = errors.New("the keys of this database change only through the replicated log")

// IsLogged reports whether all keys of a database go through the log of their partition, under an agreement. Journals do under
// each one with logs.
func IsLogged(a ring.Agreement, db uint8) bool {
	if a == ring.ByMixedLogs {
		return db == Journals
	}
	return a == ring.ByLogs && IsDatabase(db) && db != key.Sloppy
}

// PassesLog is IsLogged for one record.
func PassesLog(a ring.Agreement, db uint8, isStrict bool) bool {
	return IsLogged(a, db) || a == ring.ByMixedLogs && isStrict
}

// LeaveToLog keeps the records of an agreement's logs out of hints, read repair and replication, which could bring the store
// ahead of its log. Anti-entropy asks the log itself, and is known by MergeRule.Whole.
func (r *Replica) LeaveToLog(a ring.Agreement) { r.agreement.Store(uint32(a)) }

// leavesToLog reports whether LeaveToLog keeps a strict record out.
func (r *Replica) leavesToLog(k Key, rule MergeRule) bool {
	return PassesLog(ring.Agreement(r.agreement.Load()), k.DB, true) && !rule.isOfLog && !rule.Whole
}

// leftToLog returns the error of a merge for which leavesToLog holds. Beside sloppy keys it has none: the hint or the repair of
// such a key takes the present record along, and is done if that has become strict.
func (r *Replica) leftToLog() error {
	if r.mixesKeys() {
		return nil
	}
	return ErrOnlyByLog
}

func (r *Replica) mixesKeys() bool { return ring.Agreement(r.agreement.Load()) == ring.ByMixedLogs }

// maxWhole bounds the elements that the first entry of a sloppy collection has. Its replicas may differ, so that entry should need no
// base. A larger collection builds on the one that its leader has found at a majority.
const maxWhole = large

// BuildsOnNothing follows EncodeLogged. It reports whether the other replicas need no earlier version of the key.
func (s *Scratch) BuildsOnNothing() bool { return !s.Found || s.opened != nil && s.work.isWhole }

// EncodeLogged is Encode for a run with a Proposer.
func (r *Replica) EncodeLogged(s *Scratch, k Key, o *vclock.Object) ([]byte, error) {
	record, err := r.Encode(s, k, o)
	if err != nil || !o.Collection.Used {
		return record, err
	}
	w, wasSloppy := s.work, r.mixesKeys() && s.Found && !vclock.IsStrict(s.Stored())
	if w.isWhole = false; wasSloppy && o.Paged() {
		err = collection.Try(func() { w.part, w.isWhole = w.copy.AppendWhole(w.part[:0], maxWhole) })
	}
	return record, err
}

// LoggedPart follows EncodeLogged of a large collection. It returns what the other replicas get, in memory of the scratch.
func (s *Scratch) LoggedPart() (part []byte, err error) {
	if w := s.work; !w.isWhole {
		err = collection.Try(func() { w.part = w.copy.AppendPart(w.part[:0]) })
	}
	return s.work.part, err
}
