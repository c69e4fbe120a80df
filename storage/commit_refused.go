package storage

import (
	"bytes"
	"fmt"
)

// Operations are visible before their commit. If the log refuses them, they stay in the memtable, and could vanish with
// the process. So no read that begins after the refusal returns their values. Heads, sums and tallies include them.

// checkLogged completes Get and TryGet while memtables may hold operations that are not in the log.
// It fails if the log has a different version of the key. The newest version could vanish with the
// process, and a client that then saw the older one could overwrite it. value holds the result from
// index first on.
func (d *DB) checkLogged(s *readState, first int, key, value []byte, found, wait bool) ([]byte, bool, bool, error) {
	before, was, ready, err := s.get(nil, key, uint64(d.Committed()), wait)
	switch {
	case err == errOverwritten: // the log has an older version
	case err != nil || !ready:
		return value[:first], false, ready, err
	case was == found && bytes.Equal(before, value[first:]):
		return value, found, true, nil
	}
	if err := d.logError(); err != nil {
		return value[:first], false, true, notLogged(err)
	}
	return value, found, true, nil // the log has it by now
}

func notLogged(refusal error) error {
	return fmt.Errorf("the newest version of the key is not in the log: %w", refusal)
}

// refusedTail describes the operations that the log has refused. Its zero value says that there are none.
type refusedTail struct {
	after uint64
	err   error
}

func (d *DB) refusedTail() refusedTail {
	if d.unlogged.Load() {
		if err := d.Commit(); err != nil {
			return refusedTail{uint64(d.Committed()), notLogged(err)}
		}
	}
	return refusedTail{}
}

// stopAtRefused makes a new iterator fail at each key whose newest version the log has refused.
func stopAtRefused(i *Iter, err error) (*Iter, error) {
	if err == nil {
		i.refused = i.state.db.refusedTail()
	}
	return i, err
}

// failIfRefused sets the iterator's error if the log has refused the record of inner, or a deletion of its range.
func (i *Iter) failIfRefused() (failed bool) {
	if i.refused.err == nil || max(i.inner.Seq(), i.state.ranges.newest(i.inner.Key(), i.seq)) <= i.refused.after {
		return false
	}
	i.err = i.refused.err
	return true
}
