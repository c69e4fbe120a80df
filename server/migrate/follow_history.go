package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"

	"kvstore/server/migrate/group"
)

// lineage names the source of the keys that the target has. Its file outlives the spool, because a source can
// die while it sends a new snapshot.
type lineage struct{ History, Run string }

var errOtherHistory = errors.New("the source has restarted or was replaced, and may have lost writes that kvstore has")

func (f *follower) lineageFile() string { return f.spool.dir + ".json" }

func (f *follower) readLineage() (l lineage, err error) {
	if err = readJSON(f.lineageFile(), &l); errors.Is(err, fs.ErrNotExist) {
		p, _ := f.spool.state()
		return lineage{History: p.ID}, nil
	}
	return l, onDisk(err)
}

// continuesIn reports whether the snapshot of a server may replace the copy. end is the offset that the copy
// has reached, or 0 if that is unknown. promoted says that the server was a replica until a failover.
func (l lineage) continuesIn(s group.Server, end int64, promoted bool) bool {
	switch l.History {
	case s.History:
		return true
	case s.Former:
		return promoted || end > 0 && s.Fork >= end
	}
	return l.Run == s.Run && s.HasKeys // a master that has had no replica for an hour renames its history
}

// admit notes the server of a new link. It returns an error if its snapshot could destroy the only copy.
func (f *follower) admit(l link, s group.Server) error {
	old, err := f.readLineage()
	if err != nil {
		return err
	}
	_, end := f.spool.state()
	if l.full && f.hasCopy.Load() && !old.continuesIn(s, end, f.group().Promoted(s)) {
		state := "has keys"
		if !s.HasKeys {
			state = "is empty"
		}
		return whichSide(state, f.Dir)
	}
	if old.History != "" && s.Former == old.History && s.Fork < end {
		fmt.Fprintf(f.notes, "warning: the new master %s lacks the last %s of the old master's stream; "+
			"Redis has dropped any writes in them, and kvstore follows it\n", l.host, counted(end-s.Fork, "byte"))
	}
	return onDisk(writeJSON(f.lineageFile(), lineage{l.id, s.Run}, true))
}

// whichSide returns the error for a source that has lost data. state completes "It … now".
func whichSide(state, dir string) error {
	return fatal{fmt.Errorf("%w. It %s now, and kvstore keeps its copy. Which side is right?\n"+
		"  if kvstore: point the application at it, or fill the source from kvstore export. The copy has had no last comparison\n"+
		"  if the source: delete %s, and begin again with --replace", errOtherHistory, state, dir)}
}

// mustRewind reports whether a server was promoted before it had all of the spool. It can continue only from its fork.
func (f *follower) mustRewind(s group.Server) bool {
	p, end := f.spool.state()
	forked := s.Former == p.ID && s.Fork < end
	return forked && p.Loaded && f.group().Promoted(s)
}

// rewind begins the spool again at the offset of a link. The target keeps its keys, and the pass of the next
// applier repairs those that differ.
func (f *follower) rewind(l link) error {
	f.show(func(s *Status) { *s = Status{Phase: PhaseComparing} })
	if err := f.spool.reset(l.offset); err != nil {
		return err
	}
	return f.spool.save(func(p *position) { p.ID, p.Loaded = l.id, true })
}

// drain waits until the target has the whole spool, whose writes may exist nowhere else.
func (f *follower) drain(ctx context.Context) error {
	for result := make(chan error, 1); ; {
		select {
		case f.calls <- func(a *applier) { result <- cmp.Or(a.applySpool(), a.nameSuspects()) }:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		if err := <-result; err == nil || isFatal(err) {
			return err
		}
	}
}

// nameSuspects returns an error with the keys whose writes have failed, if there are any.
func (a *applier) nameSuspects() error {
	var keys examples
	for k := range a.suspect {
		keys.add(k)
	}
	if keys.n == 0 {
		return nil
	}
	return fatal{fmt.Errorf("the copy may lack the last writes of %s: %s", counted(keys.n, "key"), &keys)}
}

const afterRestart = "kvstore keeps what it has; if the source has all keys, repeat the command with --replace"

// checkProcess notices that the applier reads from another process than before.
func (a *applier) checkProcess(run string) error {
	before := cmp.Or(a.process, run)
	switch a.process = run; {
	case before == run:
	case a.Scan:
		return fatal{errors.New("the source has restarted or failed over during the copy. " + afterRestart)}
	case !a.pass.done: // a cursor of SCAN is valid only in its process
		a.pass = pass{}
		return fmt.Errorf("the source has another master: %w", errNotNow)
	}
	return nil
}
