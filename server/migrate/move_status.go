package migrate

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"
)

// The phases of a move, in their order.
const (
	PhaseSnapshot  = "receiving the snapshot"
	PhaseLoading   = "loading"
	PhaseComparing = "comparing"
	PhaseFollowing = "following"
	PhaseSafe      = "safe to switch"
)

var phases = []string{PhaseSnapshot, PhaseLoading, PhaseComparing, PhaseFollowing, PhaseSafe}

// Status is the progress of a move.
type Status struct {
	Phase      string  `json:"phase"`
	Keys       int64   `json:"keys"` // loaded or compared so far
	TotalKeys  int64   `json:"total_keys"`
	LagBytes   int64   `json:"lag_bytes"` // of the stream, received and not applied
	LagSeconds float64 `json:"lag_seconds"`
	Suspect    int     `json:"suspect_keys"`
	Problem    string  `json:"problem,omitempty"` // that the move waits to pass

	problemAt time.Time
}

func (s Status) String() string {
	if s.Phase == PhaseSafe {
		return s.Phase
	}
	line := s.Phase + ":"
	if s.Phase == PhaseLoading || s.Phase == PhaseComparing {
		line += fmt.Sprintf(" %d of %s,", s.Keys, counted(max(s.Keys, s.TotalKeys), "key"))
	}
	line += fmt.Sprintf(" lag %s, %.1f s, %s", counted(s.LagBytes, "byte"), s.LagSeconds, counted(int64(s.Suspect), "suspect key"))
	if s.Problem != "" {
		line += "; " + s.Problem
	}
	return line
}

const (
	statusInterval = 100 * time.Millisecond
	// problemShown is how long an error stays in the status. One that lasts occurs again within it.
	problemShown = 2 * time.Second
	// growthWindow is the time over which the lag must grow to cause a warning.
	growthWindow = 30 * time.Second
)

// arrival says when the spool had reached an offset.
type arrival struct {
	at  time.Time
	end int64
}

// status sums up the followers. arrivals holds their history between the calls.
func (m *mover) status(arrivals [][]arrival) Status {
	all, now := Status{Phase: PhaseFollowing}, time.Now()
	for i, f := range m.followers {
		f.mu.Lock()
		s, linkDown := f.report, f.linkDown
		f.mu.Unlock()
		_, end := f.spool.state()
		applied := f.applied.Load()
		arrivals[i] = slices.DeleteFunc(append(arrivals[i], arrival{now, end}), func(a arrival) bool { return a.end <= applied || a.end > end })
		if arrivals[i] = slices.CompactFunc(arrivals[i], func(a, b arrival) bool { return a.end == b.end }); len(arrivals[i]) > 0 {
			all.LagSeconds = max(all.LagSeconds, now.Sub(arrivals[i][0].at).Round(statusInterval).Seconds())
		}
		if slices.Index(phases, s.Phase) < slices.Index(phases, all.Phase) {
			all.Phase = s.Phase
		}
		all.Keys, all.TotalKeys, all.Suspect, all.LagBytes = all.Keys+s.Keys, all.TotalKeys+s.TotalKeys, all.Suspect+s.Suspect, all.LagBytes+max(end-applied, 0)
		if linkDown != nil {
			all.Problem = "no link to the source: " + linkDown.Error()
		} else if now.Sub(s.problemAt) < problemShown {
			all.Problem = cmp.Or(all.Problem, s.Problem)
		}
	}
	if m.switched.Load() {
		all.Phase = PhaseSafe
	}
	return all
}

// present returns the status without the age of the lag.
func (m *mover) present() Status { return m.status(make([][]arrival, len(m.followers))) }

// printer prints a status that changes.
type printer struct {
	Output
	json bool
	last Status
	at   time.Time
}

func (p *printer) print(s Status) {
	interval := 5 * time.Second
	if p.Terminal || p.json {
		interval = time.Second
	}
	same := s.Phase == p.last.Phase
	if same && (s.Phase == PhaseSafe || time.Since(p.at) < interval && (s.Problem == "") == (p.last.Problem == "")) {
		return
	}
	switch p.last, p.at = s, time.Now(); {
	case p.json:
		_ = json.NewEncoder(p.Text).Encode(s) // a move goes on without a reader
	case p.Terminal && s.Problem == "" && s.Phase != PhaseSafe:
		fmt.Fprintf(p.Progress, "%s\x1b[K\r", s)
	case p.Terminal:
		fmt.Fprintf(p.Progress, "%s\x1b[K\n", s)
	default:
		fmt.Fprintln(p.Progress, s)
	}
}

// supervise reports the status and serves Finish until ctx ends.
func (m *mover) supervise(ctx context.Context, stop func(error)) {
	defer m.helpers.Wait()
	m.helpers.Go(func() { m.trackServers(ctx, stop) })
	m.helpers.Go(func() { m.from.seekReplicas(ctx) })
	m.helpers.Go(func() { m.followUsers(ctx, m.present) })
	arrivals := make([][]arrival, len(m.followers))
	earlier, earlierAt := Status{}, time.Now()
	m.attend(ctx, stop, printer{Output: m.Output, json: m.JSON}, func() Status {
		s := m.status(arrivals)
		if time.Since(earlierAt) > growthWindow {
			if applies := slices.Index(phases, earlier.Phase) > slices.Index(phases, PhaseLoading); applies && s.Problem == "" && s.LagSeconds > earlier.LagSeconds+3 {
				fmt.Fprintf(m.notes, "warning: the lag has grown from %.0f s to %.0f s; kvstore may be too slow for this load\n", earlier.LagSeconds, s.LagSeconds)
			}
			earlier, earlierAt = s, time.Now()
		}
		return s
	}, m.cutOver)
}

// followUsers copies the users whenever they change, until ctx ends.
func (m *mover) followUsers(ctx context.Context, status func() Status) {
	s := m.to.session(ctx)
	defer s.close()
	for sleep(ctx, time.Second) == nil {
		if now := status(); m.hasCopy.Load() && now.Problem == "" { // a source that has restarted may have lost its users
			m.access.follow(s, now.Phase == PhaseSafe)
		}
	}
}

// trackServers notices what no stream shows: moved slots, new replicas, and new masters.
func (m *mover) trackServers(ctx context.Context, stop func(error)) {
	for ; ctx.Err() == nil; _ = sleep(ctx, time.Second) {
		switched := m.switched.Load()
		if switched {
			if err := m.held.checkMasters(ctx); err != nil {
				stop(err)
			}
		}
		surveys, err := m.from.survey(ctx)
		if err == errSlotsMove && !switched {
			stop(err)
		}
		for i, v := range surveys {
			if switched && len(v.Rivals) > 0 {
				stop(lostSight(twoMasters(v)))
			}
			if v.Master.IsMaster {
				m.followers[i].relink(v.Master.Host)
			}
		}
	}
}

func sleepUntil(ctx context.Context, t time.Time) error { return sleep(ctx, time.Until(t)) }
