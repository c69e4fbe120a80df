package retry

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/coordinator/internal/logged"
	"kvstore/cluster/coordinator/internal/writes"
	"kvstore/cluster/coordinator/lineage"
	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/op"
	"kvstore/cluster/owner/term/termtest"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// timeout is that of all writes.
const timeout = time.Second

var (
	set = &op.Op{Name: "set", Write: true}
	key = replica.Key{Token: ring.TokenOf(0, []byte("k")), Name: []byte("k")}
)

// scene is node 1 of three, whose clients have lost writes of one key. It plays the other nodes too: they answer
// inquiries about an object, know some links, and run second attempts.
type scene struct {
	*Coordinator
	t    *testing.T
	mode op.Mode

	object     vclock.Object
	links      []byte
	inquiryErr error
	secondErrs []error // of the next second attempts; later ones succeed

	inquiries int
	seconds   []*op.Request
}

func inScene(t *testing.T, mode op.Mode, test func(s *scene)) {
	synctest.Test(t, func(t *testing.T) {
		members := []ring.Member{{ID: 1, Name: "a", Weight: 1}, {ID: 2, Name: "b", Weight: 1}, {ID: 3, Name: "c", Weight: 1}}
		r, _, err := ring.Build(nil, members, ring.Options{ClusterID: 1, Partitions: 1, N: 3})
		if err != nil {
			t.Fatal(err)
		}
		s := &scene{t: t, mode: mode}
		local := replica.New(nil, replica.Options{Workers: 1}) // only its locks are used
		defer local.Close()
		node := nodestate.New(nodestate.Options{Self: 1, Incarnation: 1, Replica: local, Clock: hlc.New(hlc.Options{}), Lineage: s, Terms: termtest.NewTable(1), LeadsDue: func() {}})
		defer node.Tasks.Close()
		defer node.Timers.Close()
		node.SetReach(3, quorum.Up)
		node.AdoptRing(r, true)
		s.Coordinator = New(node, logged.New(node, nil, nil), nil, s.serve)
		test(s)
	})
}

// serve completes a request of a case.
func (s *scene) serve(r *op.Request) {
	defer r.Done.Complete(r)
	if r.Op == lineage.Inquire {
		s.inquiries++
		s.node.CountWrite(r)
		r.Out, r.Err = lineage.AppendState(nil, &s.object, 0, s.mode == op.Strict), s.inquiryErr
		return
	}
	if s.seconds = append(s.seconds, r); len(s.secondErrs) > 0 {
		r.Err, s.secondErrs = s.secondErrs[0], s.secondErrs[1:]
	} else {
		r.Out = []byte("second")
	}
}

// AskLinks implements nodestate.Lineage.
func (s *scene) AskLinks(context.Context, ring.NodeID, []byte) ([]byte, error) { return s.links, nil }

// AskWaiver implements nodestate.Lineage.
func (s *scene) AskWaiver(context.Context, ring.NodeID, []byte) error { return nil }

func (s *scene) now() hlc.Timestamp {
	at, err := s.node.Options.Clock.Now()
	if err != nil {
		s.t.Fatal(err)
	}
	return at
}

// client is the owner and the sender of a write.
type client struct {
	op.Request
	lost        writes.Lost
	hasLeft     bool
	completions int
}

func (c *client) Complete(*op.Request) { c.completions++ }
func (c *client) HasLeft(uint64) bool  { return c.hasLeft }
func (c *client) IsGone() bool         { return c.hasLeft }
func (*client) NoteIdle()              {}

// send begins the first attempt of a write. after is the write before it in its pipeline, or nil.
func (s *scene) send(value string, after *client) *client {
	c := new(client)
	if c.Op, c.Done, c.Sender = set, c, c; after != nil {
		c.After = &after.Request
	}
	if !c.Proceed(path) {
		s.t.Fatal("the write cannot follow the one before it")
	}
	c.lost = writes.Lost{
		Request: &c.Request, Name: lineage.NewName(1, s.now()), Levels: op.Levels{W: op.Quorum, Mode: s.mode, Timeout: timeout},
		Home: key, Key: key.Name, Args: [][]byte{[]byte(value)},
	}
	return c
}

// path is the way of all first attempts; see op.Track.
const path = 2

// run lets the failed node run a first attempt with the reply "first". It returns the link of the new version.
func (s *scene) run(c *client) (link []byte) {
	link = lineage.BeginLink(nil, key.Token, &s.object)
	if _, err := s.object.Update(vclock.Dot{Node: 2, Time: s.now()}, nil, vclock.Sibling{Kind: vclock.String}); err != nil {
		s.t.Fatal(err)
	}
	return lineage.EndLink(link, &s.object, lineage.AppendSignature(nil, c.lost.Name, []byte("first")))
}

// lose hands writes to the coordinator, and waits until their case is closed.
func (s *scene) lose(clients ...*client) {
	s.t.Helper()
	for _, c := range clients {
		if !s.Take(c.lost) {
			s.t.Fatal("the write is refused")
		}
	}
	time.Sleep(2*timeout + followWithin)
	synctest.Wait()
	if len(s.arrived) > 0 {
		s.t.Fatal("the case is still open")
	}
}

// expect checks the only outcome of a write: a reply, or an error.
func (s *scene) expect(c *client, want any) {
	s.t.Helper()
	if err, _ := want.(error); c.completions != 1 || c.Err != err || err == nil && string(c.Out) != want {
		s.t.Errorf("%s: %q, %v after %d completions; want %v", c.lost.Args[0], c.Out, c.Err, c.completions, want)
	}
}

// expectSeconds checks the values of all second attempts, in their order.
func (s *scene) expectSeconds(want ...string) {
	s.t.Helper()
	var got []string
	for _, r := range s.seconds {
		got = append(got, string(r.Args[0]))
	}
	if !slices.Equal(got, want) {
		s.t.Errorf("second attempts: %q, want %q", got, want)
	}
}
