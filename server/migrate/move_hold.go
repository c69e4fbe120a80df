package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"kvstore/server/migrate/group"
)

// hold is the pause of one attempt at the cut-over. It makes sure that no server of the source can take writes
// that the move does not get. Its errors are fatal if only the operator can remove their cause.
type hold struct {
	from    *source
	length  time.Duration // 0 if the writers are stopped
	watched bool          // by Sentinels
	groups  []group.Survey
	pause   group.Pause
}

func twoMasters(v group.Survey) error {
	return fmt.Errorf("%s and %s are both masters", v.Master.Host, v.Rivals[0].Host)
}

// objection returns why the writes of a group cannot be held, or nil.
func (h *hold) objection(v group.Survey) error {
	switch {
	case len(v.Rivals) > 0 && h.watched:
		return fmt.Errorf("%w; waiting for Sentinel to end its failover", twoMasters(v))
	case len(v.Rivals) > 0:
		return fatal{fmt.Errorf("%w; stop the one that the application does not use, or start the move again with the other in --from", twoMasters(v))}
	case h.length == 0:
	case len(v.Unreachable) > 0:
		return fatal{fmt.Errorf("cannot pause the replica %s, which a failover by Sentinel or others would open for writes; "+
			"stop it, or stop the writers and use --pause 0: %w", v.Unreachable[0].Host, v.Unreachable[0].Err)}
	case len(v.Joining) > 0:
		return fmt.Errorf("waiting for the replica %s to load its copy", v.Joining[0].Host)
	}
	return nil
}

func (h *hold) survey(ctx context.Context) (err error) {
	h.groups, err = h.from.survey(ctx)
	for _, v := range h.groups {
		err = cmp.Or(err, h.objection(v))
	}
	return err
}

// plan finds the servers and the Sentinels.
func (h *hold) plan(ctx context.Context) error {
	now, err := h.from.current(ctx)
	if err != nil {
		return err
	}
	h.watched = !h.from.clustered && h.from.groups[0].NoticeSentinels(ctx, now[0].host)
	return h.survey(ctx)
}

func (h *hold) begin(ctx context.Context) error {
	if err := h.survey(ctx); err != nil || h.length == 0 {
		return err
	}
	if err := h.pause.Begin(ctx, group.Login(h.from.address), h.groups, h.watched); err != nil {
		return fatal{fmt.Errorf("cannot pause the source; stop its writers and use --pause 0: %w", err)}
	}
	return nil
}

// keep checks that the servers are still the same, and holds them for the whole length.
func (h *hold) keep(ctx context.Context) error {
	before := h.groups
	if err := h.survey(ctx); err != nil {
		return err
	}
	same := slices.EqualFunc(before, h.groups, func(a, b group.Survey) bool { return a.Master.Run == b.Master.Run })
	if !same || h.length > 0 && !h.pause.Covers(h.groups) {
		return errors.New("the servers of the source have changed during the cut-over")
	}
	return h.pause.Keep(ctx, h.length)
}

// checkMasters returns an error if a hidden replica, which is not paused, may have taken the place of a master.
func (h *hold) checkMasters(ctx context.Context) error {
	for i, v := range h.groups {
		if len(v.Hidden) == 0 {
			continue
		}
		if err := h.from.groups[i].Replaced(ctx, v.Master); err != nil {
			return lostSight(err)
		}
	}
	return nil
}

// warnOfHidden returns a warning for each replica that the hold leaves out.
func (h *hold) warnOfHidden() (warnings string) {
	for _, v := range h.groups {
		for _, replica := range v.Hidden {
			warnings += fmt.Sprintf("warning: the move cannot reach the replica %s, and neither pauses nor watches it; "+
				"allow no failover after finish, and stop that replica with its master\n", replica.Host)
		}
	}
	return warnings
}

// nextStep returns the lines that come before "safe to switch".
func (h *hold) nextStep() string {
	what := "the source"
	if slices.ContainsFunc(h.groups, func(v group.Survey) bool { return len(v.Replicas) > 0 }) {
		what = "the replicas and the source"
	}
	if h.watched {
		what = "the Sentinels, then " + what
	}
	if h.length == 0 {
		return h.warnOfHidden()
	}
	if s := h.from.selection; s.isOne {
		return h.warnOfHidden() + s.nextStep("the source", "kvstore", h.length)
	}
	return h.warnOfHidden() + fmt.Sprintf("the source holds all writes for %v: point the application at kvstore, then stop %s\n", h.length, what)
}
