package erasure

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/call"
	"kvstore/storage/jobs"
)

// member is a node whose runs end when the test says so.
type member struct {
	*Eraser
	world   *world
	id      ring.NodeID
	speaks  uint16 // 0 while it is down; guarded by the world's mutex, like Eraser
	stored  []byte
	unsaved error // the failure of Save
	ends    chan error
	stop    func()
}

type world struct {
	t       *testing.T
	mu      sync.Mutex
	ring    ring.Ring
	members []*member
}

// inWorld runs a test with the members a, b and c.
func inWorld(t *testing.T, test func(t *testing.T, a, b, c *member)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t}
		for i, name := range []string{"a", "b", "c"} {
			m := &member{world: w, id: ring.NodeID(i + 1), ends: make(chan error)}
			w.ring.Members, w.members = append(w.ring.Members, ring.Member{ID: m.id, Name: name}), append(w.members, m)
			m.start()
			defer func() { m.stop() }()
		}
		test(t, w.members[0], w.members[1], w.members[2])
	})
}

func (m *member) start() {
	e := New(Options{
		Self: m.id, Ring: func() *ring.Ring { return &m.world.ring }, Peers: m, Stored: m.stored, Logger: zerolog.Nop(),
		Save: func(b []byte) error { m.stored = b; return m.unsaved },
		Local: func(ctx context.Context, report func(Progress)) error {
			report(Progress{Step: "working"})
			select {
			case err := <-m.ends:
				return err
			case <-ctx.Done():
				return ctx.Err()
			}
		},
	})
	m.become(e, protocol)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { e.RunOwn(ctx) })
	running.Go(func() { e.RunAll(ctx) })
	m.stop = func() {
		m.become(e, 0)
		cancel()
		running.Wait()
	}
}

func (m *member) become(e *Eraser, speaks uint16) {
	m.world.mu.Lock()
	defer m.world.mu.Unlock()
	m.Eraser, m.speaks = e, speaks
}

func (m *member) peer(id ring.NodeID) (*Eraser, uint16) {
	m.world.mu.Lock()
	defer m.world.mu.Unlock()
	return m.world.members[id-1].Eraser, m.world.members[id-1].speaks
}

func (m *member) Speaks(id ring.NodeID) uint16 {
	_, speaks := m.peer(id)
	return speaks
}

func (m *member) Ask(ctx context.Context, to ring.NodeID, _ call.Method, body []byte) ([]byte, error) {
	if e, speaks := m.peer(to); speaks >= protocol {
		return e.Serve(ctx, m.id, body)
	}
	return nil, call.ErrLost
}

func settle() { time.Sleep(2 * longestPause) }

func (m *member) request(atAll, wantsScheduled bool) {
	m.world.t.Helper()
	if isScheduled, err := m.Start(atAll); isScheduled != wantsScheduled || err != nil {
		m.world.t.Fatalf("Start returns %v, %v", isScheduled, err)
	}
	settle()
}

// end ends the present run of some members.
func end(err error, members ...*member) {
	for _, m := range members {
		m.ends <- err
	}
	settle()
}

// expect compares a status with "runs", "ok", or a part of its failure.
func (m *member) expect(want string) {
	m.world.t.Helper()
	s, got := m.Status(), "ok"
	if !s.Began.IsZero() {
		got = "runs"
	} else if s.Failure != nil {
		got = s.Failure.Error()
	}
	if !strings.Contains(got, want) {
		m.world.t.Fatalf("the status is %q, want %q", got, want)
	}
}

func TestRequestsDuringARunShareTheNextOne(t *testing.T) {
	inWorld(t, func(t *testing.T, a, b, _ *member) {
		a.request(false, false)
		a.request(false, true)
		a.request(false, true)
		if s := a.Status(); !s.IsScheduled || s.Step != "working" {
			t.Errorf("the status is %+v", s)
		}
		b.expect("ok")
		end(nil, a)
		a.expect("runs")
		end(nil, a)
		if a.expect("ok"); a.stored != nil || a.Status().Took == 0 {
			t.Errorf("the node keeps %s, and has %+v", a.stored, a.Status())
		}
	})
}

func TestTheAskedNodeWaitsForARunThatBeginsLater(t *testing.T) {
	inWorld(t, func(t *testing.T, a, b, c *member) {
		c.request(false, false)
		a.request(true, false)
		end(nil, a, b, c)
		time.Sleep(10 * jobs.Patience)
		if a.expect("runs"); !slices.Equal(a.Status().Awaited, []string{"c"}) {
			t.Errorf("the node waits for %v", a.Status().Awaited)
		}
		end(nil, c)
		a.expect("ok")
	})
}

func TestNoMemberIsSkipped(t *testing.T) {
	for want, fail := range map[string]func(c *member){
		"node c: " + call.ErrLost.Error(): func(c *member) { c.stop(); time.Sleep(jobs.Patience) },
		"node c: " + errOld.Error():       func(c *member) { c.become(c.Eraser, protocol-1) },
		"node c: no room":                 func(c *member) { end(errors.New("no room"), c) },
	} {
		inWorld(t, func(t *testing.T, a, b, c *member) {
			a.request(true, false)
			fail(c)
			end(nil, a, b)
			if a.expect(want); a.Status().Failures != 1 {
				t.Errorf("the status is %+v", a.Status())
			}
			b.request(true, false) // its part at a succeeds
			end(nil, a)
			a.expect(want)
			a.stop()
			a.start()
			a.expect(want)
		})
	}
}

func TestASuccessEndsAFailure(t *testing.T) {
	inWorld(t, func(t *testing.T, a, b, c *member) {
		a.request(true, false)
		end(errors.New("no room"), a, b, c)
		a.request(false, false)
		end(nil, a)
		if a.expect("ok"); a.Status().Failures != 0 || a.Status().Count != 2 {
			t.Errorf("the status is %+v", a.Status())
		}
	})
}

func TestRequestsOutlastRestarts(t *testing.T) {
	inWorld(t, func(t *testing.T, a, b, c *member) {
		a.request(true, false)
		end(nil, a, b)
		a.stop()
		c.stop()
		a.start()
		a.expect("runs")
		settle()
		end(nil, a, b)
		c.stored = nil // its disk is new
		c.start()
		settle()
		a.expect("runs")
		end(nil, c)
		a.expect("ok")
	})
}

func TestTroubleWithTheStoredState(t *testing.T) {
	inWorld(t, func(t *testing.T, a, b, _ *member) {
		a.unsaved = errors.New("no room")
		if _, err := a.Start(false); !errors.Is(err, a.unsaved) {
			t.Errorf("Start returns %v", err)
		}
		b.stop()
		b.stored = []byte("{")
		b.start()
		b.expect("damaged")
	})
}

func TestStepsGoOnWhileTheyProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		left, tried := 200, 0
		slow := step{"slow", func() attempt {
			return func(context.Context) (int, error) { left--; return left, keysLeft(left) }
		}}
		stuck := step{"stuck", func() attempt {
			return func(context.Context) (int, error) { return 1, keysLeft(1) }
		}}
		later := step{"later", func() attempt {
			return func(context.Context) (int, error) { tried++; return 1, keysLeft(1) }
		}}
		err := take(t.Context(), func(Progress) {}, slow, stuck, later)
		if err == nil || err.Error() != "stuck: some are left in 1 key" || left != 0 || tried != 1 {
			t.Errorf("the steps return %v, leave %d, and try the last one %d times", err, left, tried)
		}
	})
}
