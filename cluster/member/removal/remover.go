package removal

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/gossip"
	"kvstore/cluster/gossip/reach"
	"kvstore/cluster/internal/work"
	"kvstore/cluster/merkle"
	"kvstore/cluster/replica/datadir"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
	"kvstore/cluster/vclock/hlc"
)

const (
	// tickEvery is the precision of Options.After.
	tickEvery = 250 * time.Millisecond
	// attemptEvery is the longest time between attempts to remove an overdue member.
	attemptEvery = 5 * time.Second
	// askWithin bounds a survey, and a change of the ring.
	askWithin = 10 * time.Second
	// spreadWithin bounds one attempt to spread. The next one sends only what is still missing.
	spreadWithin = time.Minute
)

// Options configure a Remover. All fields are required but After.
type Options struct {
	// After is how long a member may be dead. With 0, this node agrees to no removal, and neither
	// hands over nor waits for the voters.
	After       time.Duration
	Self        ring.NodeID
	Incarnation uint64
	Dir         datadir.Dir
	Clock       *hlc.Clock
	Ring        func() *ring.Ring
	Change      func(context.Context, func(*ring.Ring) (*ring.Ring, error)) (*ring.Ring, error)
	// WriteQuorum returns the number of nodes that have each acknowledged write.
	WriteQuorum func(*ring.Ring) int
	// Seal lets running requests end, and refuses all writes from then on.
	Seal func(context.Context)
	// Sync makes all writes so far survive a power failure.
	Sync   func() error
	Copies *merkle.Keeper
	Reach  *reach.Monitor
	Calls  *call.Calls
	Work   *work.Group
	Logger zerolog.Logger
}

// Remover is a node's part in the removal of dead members, itself included.
type Remover struct {
	o         Options
	receipts  *receipts
	absences  absences
	greetings greetings
	removed   atomic.Uint64
	began     time.Time
	safeUntil atomic.Int64 // the time since began before which this node cannot be removed
}

// New returns a Remover, and registers its handlers. Options.Ring must already return the ring that
// the node had before its start.
func New(o Options) (*Remover, error) {
	receipts, err := openReceipts(o.Dir, o.Incarnation)
	if err != nil {
		return nil, fmt.Errorf("read the receipts: %w", err)
	}
	m := &Remover{o: o, receipts: receipts, began: time.Now()}
	m.greetings.open(o.After > 0 && o.Ring() != nil)
	m.greetings.count(o.Ring(), o.Self)
	o.Calls.Handle(call.Receipt, m.serveReceipt)
	o.Calls.Handle(call.Survey, m.serveSurvey)
	o.Calls.Handle(call.Spread, m.serveSpread)
	return m, nil
}

// Start begins to watch the members, until the node ends.
func (m *Remover) Start() {
	if m.o.After == 0 {
		return
	}
	m.every(tickEvery, func(r *ring.Ring) {
		m.absences.tick(r, tickEvery, m.dead)
		m.greetings.count(r, m.o.Self) // the ring may have fewer voters now
	})
	said := ""
	m.every(min(m.o.After/4, attemptEvery), func(r *ring.Ring) {
		if m.Overdue() == 0 || !m.acts(r) {
			said = ""
		} else if err := m.remove(r); err != nil && err.Error() != said && m.o.Work.Err() == nil {
			said = err.Error()
			m.o.Logger.Warn().Err(err).Msg("a dead node is not removed yet")
		}
	})
}

// Overdue returns the number of members that have been dead for Options.After.
func (m *Remover) Overdue() int { return len(m.absences.atLeast(m.o.After)) }

// Removed returns the number of members that this node has removed.
func (m *Remover) Removed() uint64 { return m.removed.Load() }

// every starts a goroutine that calls fn after each interval in which the node has a ring.
func (m *Remover) every(interval time.Duration, fn func(*ring.Ring)) {
	m.o.Work.Go(func() {
		for {
			select {
			case <-m.o.Work.Done():
				return
			case <-time.After(interval):
			}
			if r := m.o.Ring(); r != nil {
				fn(r)
			}
		}
	})
}

// dead is false for a node that has said that it leaves, as long as it hands over.
func (m *Remover) dead(id ring.NodeID) bool {
	return m.o.Reach.State(id) == gossip.Dead && !m.o.Calls.Connected(id)
}

// acts reports whether this node is the first living voter.
func (m *Remover) acts(r *ring.Ring) bool {
	return slices.Index(slices.DeleteFunc(r.Voters(), m.dead), m.o.Self) == 0
}

// remove removes one member of r, or returns why it cannot.
func (m *Remover) remove(r *ring.Ring) error {
	living := members(r, func(id ring.NodeID) bool { return id == m.o.Self || m.o.Calls.Connected(id) })
	s, err := m.survey(living)
	if err != nil {
		return err
	}
	if _, err := decide(r, s, m.o.WriteQuorum(r)); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(m.o.Work.Context(), spreadWithin)
	defer cancel()
	if err := each(living, func(id ring.NodeID) error { return m.ask(ctx, id, call.Spread, living, nil) }); err != nil {
		return err
	}
	if s, err = m.survey(living); err != nil {
		return err
	}
	dead, err := decide(r, s, m.o.WriteQuorum(r))
	if err != nil {
		return err
	}
	return m.commit(r, s, dead)
}

// commit removes a member from the ring, unless something else was planned since r.
func (m *Remover) commit(r *ring.Ring, s survey, dead *ring.Member) error {
	ctx, cancel := context.WithTimeout(m.o.Work.Context(), askWithin)
	defer cancel()
	_, err := m.o.Change(ctx, func(now *ring.Ring) (*ring.Ring, error) {
		next, _, err := ring.Replan(now, ring.AsOf{Epoch: r.Epoch}, ring.Remove{ID: dead.ID, Auto: true}, ring.UseStandbys{IsAlive: s.present})
		return next, err
	})
	if err == nil {
		m.absences.end(dead.ID)
		m.removed.Add(1)
		m.o.Logger.Warn().Str("node", dead.Name).Msg("removed a node that was dead for cluster.remove_after; other nodes take over its replicas")
	}
	return err
}

// survey collects the reports of members, all of which must answer.
func (m *Remover) survey(living []ring.NodeID) (survey, error) {
	ctx, cancel := context.WithTimeout(m.o.Work.Context(), askWithin)
	defer cancel()
	s := make(survey)
	for _, id := range living {
		s[id] = new(report)
	}
	return s, each(living, func(id ring.NodeID) error { return m.ask(ctx, id, call.Survey, nil, s[id]) })
}

func (m *Remover) serveSurvey(context.Context, ring.NodeID, []byte) ([]byte, error) {
	r := m.o.Ring()
	if r == nil {
		return nil, call.ErrNoRing
	}
	own := report{Overdue: m.absences.atLeast(m.o.After), Receipts: m.receipts.latest()}
	for p := range ring.Partition(r.Q) {
		if m.o.Copies.Whole(r, p) {
			own.Whole.add(p)
		}
	}
	return json.Marshal(own)
}

// serveSpread sends the members that the body lists what they lack.
func (m *Remover) serveSpread(ctx context.Context, _ ring.NodeID, body []byte) ([]byte, error) {
	var living []ring.NodeID
	if err := json.Unmarshal(body, &living); err != nil {
		return nil, call.ErrMalformed
	}
	r := m.o.Ring()
	if r == nil {
		return nil, call.ErrNoRing
	}
	for _, id := range living {
		if id == m.o.Self {
			continue
		}
		if _, err := m.give(ctx, r, id); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// members returns the members that are not removed and meet a condition.
func members(r *ring.Ring, keep func(ring.NodeID) bool) (ids []ring.NodeID) {
	for i := range r.Members {
		if other := &r.Members[i]; other.State != ring.Removed && keep(other.ID) {
			ids = append(ids, other.ID)
		}
	}
	return ids
}

// ask calls a member, and decodes its answer unless answer is nil.
func (m *Remover) ask(ctx context.Context, id ring.NodeID, method call.Method, request, answer any) error {
	body, err := json.Marshal(request)
	if err == nil {
		body, err = m.o.Calls.Ask(ctx, id, method, body)
	}
	if err != nil || answer == nil {
		return err
	}
	return json.Unmarshal(body, answer)
}

// each calls fn for all nodes at the same time, and returns the error of the first that fails.
func each(ids []ring.NodeID, fn func(ring.NodeID) error) error {
	errs := make([]error, len(ids))
	var wg sync.WaitGroup
	for i, id := range ids {
		wg.Go(func() { errs[i] = fn(id) })
	}
	wg.Wait()
	return cmp.Or(errs...)
}
