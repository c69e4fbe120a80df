package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"kvstore/resp/client"
	"kvstore/server/migrate/group"
)

// blindFor is how long the source may be out of sight after the cut-over, before the move gives up.
const blindFor = 10 * time.Second

var errSourceGone = errors.New("the source has stopped")

// lostSight returns the error of a move that cannot see whether the source takes writes after the cut-over.
func lostSight(why error) error {
	return fatal{fmt.Errorf("the source may take writes that the move cannot see: %w. "+
		"Make sure that all its servers are stopped, and that no client has used them since the cut-over", why)}
}

// ending is what a follower without a link has seen of the source after the cut-over.
type ending struct {
	blindSince time.Time
	waitsFor   []string
}

// check returns errSourceGone once no server is left that could become the master.
func (e *ending) check(ctx context.Context, g *group.Group, notes io.Writer) error {
	replicas, err := g.Remaining(ctx)
	if err != nil {
		if e.blindSince = cmp.Or(e.blindSince, time.Now()); time.Since(e.blindSince) > blindFor {
			return lostSight(err)
		}
		return nil
	}
	if len(replicas) == 0 {
		return errSourceGone
	}
	if !slices.Equal(replicas, e.waitsFor) {
		fmt.Fprintf(notes, "the master has stopped, but a replica can take its place; stop %s too\n", strings.Join(replicas, ", "))
	}
	*e = ending{waitsFor: replicas}
	return nil
}

// watch ends all writes to the target.
func (a *applier) watch() error {
	a.watching.Store(true)
	a.endLookout()
	return a.confirm()
}

// isRemoval reports whether a command has the form in which Redis logs an expired key or field.
func (c command) isRemoval() bool {
	return slices.Contains([]string{"del", "unlink", "hdel"}, c.name) && len(c.keys) == 1
}

// count notes a command that has come since the cut-over began.
func (a *applier) count(c command) {
	switch {
	case c.isRemoval() && a.watching.Load():
		a.removals = append(a.removals, c)
	case c.isRemoval() && a.mayExpire(c.keys[0].name): // the target gets it
	default:
		a.written.add(c.subject())
	}
}

// judgeRemovals counts the removals that are lost writes: a client may have sent them, and the target still has
// what they remove. The target alone cannot tell, because the application may have extended a deadline there.
func (a *applier) judgeRemovals() error {
	a.removals = slices.DeleteFunc(a.removals, func(c command) bool { return c.refused != nil })
	if len(a.removals) == 0 || a.clientsAreQuiet() {
		a.removals = nil
		return nil
	}
	var reads client.Commands
	for _, c := range a.removals {
		if reads.Begin("SELECT", 1).Int(int64(c.db)); c.name != "hdel" {
			reads.Begin("PEXPIRETIME", 1).Arg(c.args[1])
			continue
		}
		fields := c.args[2:]
		reads.Begin("HPEXPIRETIME", 3+len(fields)).Arg(c.args[1]).Word("FIELDS").Int(int64(len(fields)))
		for _, field := range fields {
			reads.Arg(field)
		}
	}
	return a.writer.once(func(c *client.Conn) error {
		replies, err := c.All(&reads)
		for _, r := range replies {
			if !isWrongType(r.Err()) {
				err = cmp.Or(err, r.Err())
			}
		}
		if err != nil {
			return err
		}
		for i, removal := range a.removals {
			if livesOn(replies[2*i+1]) {
				a.written.add(removal.keys[0])
			}
		}
		a.removals = nil
		return nil
	})
}

// livesOn reports whether a reply of PEXPIRETIME or HPEXPIRETIME shows something that is not about to expire.
func livesOn(r client.Reply) bool {
	const noDeadline = -1
	if r.Kind == ':' {
		return r.Int == noDeadline || !isPast(r.Int)
	}
	return slices.ContainsFunc(r.Items, livesOn)
}

// statistics are the calls that a process of the source has counted.
type statistics struct {
	process string
	calls   map[string]int64
}

func (a *applier) readStatistics() (s statistics, err error) {
	err = a.atSource(func(c *client.Conn) error {
		r, err := c.Do("INFO", "commandstats")
		if s = (statistics{a.process, callsOf(r)}); isDenial(err) {
			return nil
		}
		return err
	})
	return s, err
}

// clientsAreQuiet reports whether the source proves that it has run no command since the cut-over that can
// cause a removal. Idle workers repeat blocking commands, which are logged in other forms.
func (a *applier) clientsAreQuiet() bool {
	now, err := a.readStatistics()
	if err != nil || len(a.atCutOver.calls) == 0 || now.process != a.atCutOver.process {
		return false
	}
	ask := []string{"COMMAND", "INFO", "info"}
	for name, n := range now.calls {
		if n != a.atCutOver.calls[name] {
			ask = append(ask, name)
		}
	}
	var used client.Reply
	err = a.atSource(func(c *client.Conn) (err error) {
		used, err = c.Do(ask...)
		return err
	})
	return err == nil && !slices.ContainsFunc(used.Items, func(command client.Reply) bool {
		const categories = 6
		is := func(category string) bool {
			return slices.ContainsFunc(command.Item(categories).Items, func(r client.Reply) bool { return string(r.Text) == category })
		}
		return command.Kind != '*' || is("@write") && !is("@blocking")
	})
}

// lateWrites reads the rest of the spool, and returns an error unless the source has taken no write after the
// cut-over. It runs when the applier ends for whatever reason, because a write can come just before that.
func (a *applier) lateWrites() error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(a.ctx), blindFor)
	defer cancel()
	a.close()
	a.ctx, a.writer, a.origin = ctx, a.to.session(ctx), nil
	err := a.applySpool()
	for err != nil && !isFatal(err) && sleep(ctx, retryPause) == nil {
		err = a.applySpool()
	}
	switch {
	case a.written.n > 0:
		return fatal{fmt.Errorf("the source has taken %s after the cut-over, which kvstore lacks: %s\n"+
			"point all clients at kvstore, and repeat these writes there", counted(a.written.n, "write"), &a.written)}
	case err != nil:
		return lostSight(err)
	case a.log.open || a.log.Buffered() > 0:
		return lostSight(errors.New("its stream ends within a command"))
	}
	return nil
}
