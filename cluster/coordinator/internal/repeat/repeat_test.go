package repeat

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/op"
	"kvstore/cluster/owner/term/termtest"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
)

const timeout = time.Second

// scene is a write that has failed at the first of three nodes. It is also the client of that write.
type scene struct {
	*Repeater
	Failure
	attempts, answers chan *op.Request
	left              chan struct{} // closed when the client has left
}

func (s *scene) Complete(r *op.Request) { s.answers <- r }

func (*scene) NoteIdle() {}

func (s *scene) HasLeft(uint64) bool { return s.IsGone() }

func (s *scene) IsGone() bool {
	select {
	case <-s.left:
		return true
	default:
		return false
	}
}

func inScene(t *testing.T, failure error, play func(*testing.T, *scene)) {
	synctest.Test(t, func(t *testing.T) {
		s := &scene{attempts: make(chan *op.Request, 1), answers: make(chan *op.Request, 1), left: make(chan struct{})}
		s.Repeater = New(newNode(t), func(r *op.Request) { s.attempts <- r }, func() op.Programs { return nil })
		r := &op.Request{Op: &op.Op{Name: "set", Write: true}, DB: 5, Proto: 3, Done: s, Sender: s}
		s.Failure = Failure{Request: r, Key: []byte("k"), Args: [][]byte{[]byte("set"), []byte("k")}, Epoch: s.node.View().Epoch, Err: failure}
		time.Sleep(time.Millisecond)
		play(t, s)
	})
}

func newNode(t *testing.T) *nodestate.Node {
	var members []ring.Member
	for i, name := range []string{"a", "b", "c"} {
		members = append(members, ring.Member{
			ID: ring.NodeID(i + 1), Incarnation: 1, Name: name, DC: "d", Rack: "r", Weight: 1, RPC: name + ":1", Gossip: name + ":2", Client: name + ":3",
		})
	}
	r, _, err := ring.Build(nil, members, ring.Options{ClusterID: 1, ClusterName: "test", Partitions: 16, N: 3})
	if err != nil {
		t.Fatal(err)
	}
	n := nodestate.New(nodestate.Options{
		Self: 1, Terms: termtest.NewTable(1), LeadsDue: func() {}, Replica: replica.New(nil, replica.Options{Workers: 1}),
		Defaults: op.Levels{R: op.Quorum, W: op.Quorum, Mode: op.Sloppy}, ReadTimeout: timeout, WriteTimeout: timeout,
	})
	t.Cleanup(func() { n.Timers.Close(); n.Options.Replica.Close() })
	n.AdoptRing(r, true)
	for _, m := range members {
		n.SetReach(m.ID, quorum.Up)
	}
	return n
}

// next offers the failure, and returns the next attempt.
func (s *scene) next(t *testing.T) *op.Request {
	t.Helper()
	if !s.Take(s.Failure) {
		t.Fatal("the request is not repeated")
	}
	return <-s.attempts
}

const path = 2 // of the writes of a pipeline

// These are the circumstances of a failure.
func read(s *scene)        { s.Request.Op = &op.Op{Name: "get"} }
func transaction(s *scene) { s.Request.Op = op.Transaction }
func onlyReads(s *scene)   { s.Request.OnlyReads = true }
func strict(s *scene)      { s.Request.Effective.Mode = op.Strict }
func needsLeader(s *scene) { s.NeedsLeader = true }
func ownTimeout(s *scene)  { s.Request.Levels.Timeout = timeout }
func hurried(s *scene)     { s.node.SetTimeouts(timeout/4, timeout/4) }
func newRing(s *scene)     { s.Epoch-- }
func late(*scene)          { time.Sleep(timeout * 7 / 8) }
func progress(s *scene)    { s.node.Progress.Moved() }
func oneDown(s *scene)     { s.node.SetReach(3, quorum.Down) }
func twoDown(s *scene)     { oneDown(s); s.node.SetReach(2, quorum.Down) }
func clientLeft(s *scene)  { close(s.left) }
func nodeStops(s *scene)   { s.node.Leave() }
func heldRefused(s *scene) { s.node.RefuseHeld() }
func followed(s *scene)    { s.Request.Proceed(path); s.Request.Track.Follow(path) }
func aheadEnded(s *scene)  { s.Request.After.Track.End() }

func behind(s *scene) {
	s.Request.After = new(op.Request)
	s.Request.After.Proceed(path)
	s.Request.Proceed(path)
}

func TestWhichFailuresAreRepeated(t *testing.T) {
	type given []func(*scene)
	for _, c := range []struct {
		name       string
		err        error
		given      given
		isRepeated bool
	}{
		{"no explanation", op.ErrNoQuorum, nil, false},
		{"a moving partition", op.ErrChanging, nil, true},
		{"a moving partition without replicas", op.ErrChanging, given{twoDown}, true},
		{"a new ring", op.ErrNoQuorum, given{newRing}, true},
		{"strict", op.ErrNoQuorum, given{strict}, true},
		{"strict by its key", op.ErrNoQuorum, given{needsLeader}, true},
		{"strict with a majority", op.ErrNoQuorum, given{strict, oneDown}, true},
		{"strict without a majority", op.ErrNoQuorum, given{strict, twoDown}, false},
		{"a transaction behind slow work", op.ErrContended, given{transaction, late, progress}, true},
		{"a transaction that has not waited", op.ErrContended, given{transaction, progress}, false},
		{"a transaction without progress", op.ErrContended, given{transaction, late}, false},
		{"a write behind slow work", op.ErrNoQuorum, given{late, progress}, true},
		{"beside slow work", op.ErrNoQuorum, given{progress}, false},
		{"behind slow work with its own timeout", op.ErrNoQuorum, given{ownTimeout, late, progress}, false},

		{"a write in doubt", op.ErrTimeout, given{strict}, false},
		{"a transaction in doubt", op.ErrTimeout, given{strict, transaction}, false},
		{"a lost write", message.ErrLost, given{strict}, false},
		{"a read after a timeout", op.ErrTimeout, given{strict, read}, true},
		{"a reading transaction after a timeout", op.ErrTimeout, given{strict, transaction, onlyReads}, true},
		{"a full queue", op.ErrOverloaded, given{strict}, false},
		{"a full disk", op.ErrFull, given{strict}, false},

		{"a write ahead of another", op.ErrChanging, given{followed}, false},
		{"a write behind another", op.ErrChanging, given{behind}, false},
		{"a write behind one that has ended", op.ErrChanging, given{behind, aheadEnded}, true},

		{"a client that has left", op.ErrChanging, given{clientLeft}, false},
		{"a node that stops", op.ErrChanging, given{nodeStops}, false},
		{"a node that has refused held writes", op.ErrChanging, given{heldRefused}, false},

		{"late in a handover", op.ErrChanging, given{late}, true},
		{"early in the client's timeout", op.ErrChanging, given{ownTimeout}, true},
		{"late in the client's timeout", op.ErrChanging, given{ownTimeout, late}, false},
		{"strict and late", op.ErrNoQuorum, given{strict, late}, true},
		{"strict and late with short timeouts", op.ErrNoQuorum, given{strict, hurried, late}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			inScene(t, c.err, func(t *testing.T, s *scene) {
				for _, arrange := range c.given {
					arrange(s)
				}
				isTaken := s.Take(s.Failure)
				time.Sleep(maxPause)
				if isSubmitted := len(s.attempts) > 0; isTaken != c.isRepeated || isSubmitted != c.isRepeated {
					t.Errorf("taken: %v, submitted: %v; want %v", isTaken, isSubmitted, c.isRepeated)
				}
			})
		})
	}
}

func TestNextAttemptAsksForTheSame(t *testing.T) {
	inScene(t, op.ErrChanging, func(t *testing.T, s *scene) {
		ownTimeout(s)
		next := s.next(t)
		s.Key[0], s.Args[1][0] = 'x', 'x' // they were borrowed
		got := fmt.Sprintf("%s of %s in database %d, RESP%d: %s", next.Op.Name, next.Key, next.DB, next.Proto, next.Args)
		if want := "set of k in database 5, RESP3: [set k]"; got != want {
			t.Errorf("%s, want %s", got, want)
		}
		if left := timeout - s.node.Uptime(); next.Levels.Timeout != left || next.Effective.Timeout != left {
			t.Errorf("the timeouts are %v and %v, want %v", next.Levels.Timeout, next.Effective.Timeout, left)
		}
	})
}

func TestClientGetsTheLastOutcome(t *testing.T) {
	inScene(t, op.ErrChanging, func(t *testing.T, s *scene) {
		read(s)
		s.Request.Err, s.Request.Sight = s.Err, &op.Sight{WasCurrent: true}
		last := s.next(t)
		last.Out, last.Found, last.Examined = []byte("value"), true, 5
		last.Done.Complete(last)
		r := <-s.answers
		if r != s.Request || r.Err != nil || string(r.Out) != "value" || !r.Found || r.Examined != 5 {
			t.Errorf("the client gets %+v", r)
		}
		if *r.Sight != (op.Sight{}) {
			t.Errorf("the sight of the failed attempt stays: %+v", *r.Sight)
		}
	})
}

func TestLaterWriteWaitsForTheRepeat(t *testing.T) {
	inScene(t, op.ErrChanging, func(t *testing.T, s *scene) {
		s.Request.Proceed(path)
		last, later := s.next(t), &op.Request{After: s.Request}
		if later.Proceed(path) {
			t.Error("the later write overtakes")
		}
		if last.Done.Complete(last); !later.Proceed(path) {
			t.Error("the later write still waits")
		}
	})
}

func TestClientLeavesDuringThePause(t *testing.T) {
	inScene(t, op.ErrChanging, func(t *testing.T, s *scene) {
		s.Take(s.Failure)
		clientLeft(s)
		select {
		case <-s.attempts:
			t.Error("the request is repeated")
		case r := <-s.answers:
			if r.Err != s.Err {
				t.Errorf("the client gets %v, want %v", r.Err, s.Err)
			}
		}
	})
}

func TestRepeatsSlowDownAndEnd(t *testing.T) {
	inScene(t, op.ErrChanging, func(t *testing.T, s *scene) {
		var pauses []time.Duration
		for s.Take(s.Failure) {
			if s.node.Uptime() > 3*timeout {
				t.Fatal("the repeats outlast a timeout and two handovers")
			}
			failed := time.Now()
			s.Request = <-s.attempts
			pauses = append(pauses, time.Since(failed))
		}
		if longest := slices.Max(pauses); pauses[0] > 2*inflight.Tick || longest < maxPause/2 || longest > maxPause+inflight.Tick {
			t.Errorf("the pauses are %v", pauses)
		}
	})
}
