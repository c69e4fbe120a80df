package migrate

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"kvstore/resp/client"
)

// lookout learns which keys change in the target of a move without the move: other clients write or flush them, or they
// expire. The move compares these keys again. All its own writes must use the tracked connection, which NOLOOP leaves
// out. A lookout belongs to one goroutine.
type lookout struct {
	to      *target
	notes   io.Writer
	noticed notices
	tracker *tracker  // nil without a connection
	hasRun  bool      // a tracker was opened before
	takenAt time.Time // of the last notices
	isCache bool      // at that time; the move itself may advise the operator to make it one

	overwritten examples // keys that only another client can have changed
}

// attach tracks a new connection to the node at a host. After an error the connection is closed.
func (l *lookout) attach(ctx context.Context, c *client.Conn, host string) (err error) {
	l.tracker, err = openTracker(ctx, c, l.to.address.At(host), oneShard(host)[0], l.to.dbs.Selection, &l.noticed)
	switch {
	case err != nil:
		return err
	case l.tracker.untracked != nil && !l.hasRun:
		fmt.Fprint(l.notes, l.findings())
	case l.tracker.untracked == nil && l.hasRun: // there were no notices in between
		l.noticed.reset()
	}
	l.hasRun = true
	return nil
}

// detach closes the connection. l may be nil.
func (l *lookout) detach() {
	if l != nil {
		l.tracker.close()
		l.tracker = nil
	}
}

// isDue reports whether it is time for take. That also keeps an idle connection from its timeout.
func (l *lookout) isDue() bool {
	since := time.Since(l.takenAt)
	return since > keepAlive || since > surveyInterval && !l.noticed.isEmpty()
}

// take returns the names that have changed so far, with the databases that now have keys. all says that any key may
// have changed. It leaves out the keys that a cache lacks, which may have evicted them.
func (l *lookout) take() (names [][]byte, dbs []int, all bool, err error) {
	t := l.tracker
	l.takenAt = time.Now()
	memory, err := t.Info("memory") // it also shows that the connection lives, with which tracking ends
	if err != nil {
		return nil, nil, false, err
	}
	l.isCache = l.to.dbs.isEvictedBy(memory)
	if err := t.awaitNotices(); err != nil {
		return nil, nil, false, err
	}
	taken, _, all := l.noticed.take()
	if len(taken) == 0 && !all {
		return nil, nil, false, nil
	}
	for _, name := range taken {
		names = append(names, []byte(name))
	}
	if dbs, _, err = t.dbs.counted(t.Conn); err == nil && l.isCache {
		names, err = t.existing(dbs, names)
	}
	if err != nil {
		l.noticed.reset()
	}
	return names, dbs, all, err
}

// existing returns the names that have a key in one of some databases.
func (t *tracker) existing(dbs []int, names [][]byte) ([][]byte, error) {
	lacking := map[string]int{}
	for _, db := range dbs {
		some, err := t.lacking(db, names)
		if err != nil {
			return nil, err
		}
		for _, name := range some {
			lacking[string(name)]++
		}
	}
	return slices.DeleteFunc(names, func(name []byte) bool { return lacking[string(name)] == len(dbs) }), nil
}

// noteOverwritten notes that the move undoes a write of another client. It warns of the first one at once.
func (l *lookout) noteOverwritten(k key) {
	if l.overwritten.add(k); l.overwritten.n == 1 {
		fmt.Fprint(l.notes, l.findings())
	}
}

// findings are what a verdict must say of other clients.
func (l *lookout) findings() (f findings) {
	switch {
	case l.overwritten.n > 0:
		f.warn("another client has written to kvstore, and the move has undone that: %s", &l.overwritten)
	case l.tracker != nil && l.tracker.untracked != nil:
		f.warn("kvstore refuses CLIENT TRACKING (%v), so the move cannot see whether other clients write there", l.tracker.untracked)
	}
	return f
}
