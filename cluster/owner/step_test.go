package owner

import (
	"go/parser"
	"go/token"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"kvstore/cluster/liveness"
	"kvstore/cluster/ring"
)

// scene is node 1 with one partition, whose replicas are the nodes 1, 2 and 3.
type scene struct {
	*Table
	now time.Time
}

func (s *scene) step(e Event) Actions { return s.Step(s.now, e) }

func (s *scene) pass(d time.Duration) { s.now = s.now.Add(d) }

func (s *scene) place(p Placement) {
	s.step(Event{Kind: Ring, Layout: &Layout{Epoch: max(p.Since, 1), Members: []ring.NodeID{1, 2, 3, 4}, Partitions: []Placement{p}}})
}

// ask has the node ask for the lead, and returns the requests.
func (s *scene) ask() []Ask {
	s.step(Event{Kind: Wanted, Waiter: 7})
	return s.step(Event{Kind: Timer}).Asks
}

func (s *scene) answer(asks []Ask, with Answer) (a Actions) {
	for _, ask := range asks {
		a = s.step(Event{Kind: Answered, Node: ask.Node, Request: &ask.Request, Answers: []Answer{with}})
	}
	return a
}

func (s *scene) askedBy(id ring.NodeID) Answer {
	return s.step(Event{Kind: Asked, Node: id, Request: &Request{Epoch: 9, Partitions: []ring.Partition{0}}}).Answers[0]
}

func (s *scene) compare(k Kind) { s.step(Event{Kind: k, Count: uint32(s.Disturbances(0))}) }

// newScene returns a synced partition without the lead.
func newScene() *scene {
	s := &scene{New(Options{Self: 1}), time.Unix(1000, 0)}
	s.place(Placement{Replicas: []ring.NodeID{1, 2, 3}, Since: 1})
	for id := range ring.NodeID(4) {
		s.step(Event{Kind: Prompt, Node: id + 1})
	}
	s.step(Event{Kind: Beat})
	s.compare(Compared)
	s.compare(Equal)
	return s
}

func (s *scene) lead() *scene {
	s.answer(s.ask(), Unused)
	s.pass(minHold)
	return s
}

func only(e Event) func(*scene) { return func(s *scene) { s.step(e) } }

func placed(p Placement) func(*scene) { return func(s *scene) { s.place(p) } }

// rows has what the rows of the tables in the package comment describe.
var rows = map[string]func(s *scene){
	"Outlier: this node is to lead nothing":       only(Event{Kind: Outlier, Node: 1}),
	"Outlier: another replica is to lead nothing": only(Event{Kind: Outlier, Node: 2}),
	"Well: it is no outlier any more":             only(Event{Kind: Well, Node: 2}),
	"PeerLost: an outlier cannot be reached": func(s *scene) {
		s.step(Event{Kind: Outlier, Node: 2})
		s.step(Event{Kind: PeerLost, Node: 2})
	},
	"Ring: the partition has other replicas":             placed(Placement{Replicas: []ring.NodeID{1, 2, 4}, Since: 2}),
	"Ring: this node is no replica any more":             placed(Placement{Replicas: []ring.NodeID{4, 2, 3}, Since: 2}),
	"Ring: this node takes the place of a replica":       placed(Placement{Replicas: []ring.NodeID{1, 2, 3}, Partner: 4, Since: 2, Replacing: true}),
	"Ring: the partitions are doubled":                   only(ringOfSize(2)),
	"PeerLost: a replica cannot be reached":              only(Event{Kind: PeerLost, Node: 2}),
	"PeerBack: a replica can be reached again":           only(Event{Kind: PeerBack, Node: 2}),
	"Avoided: other nodes write in place of a replica":   only(Event{Kind: Avoided, Node: 2}),
	"Prompt: a replica answers promptly":                 only(Event{Kind: Prompt, Node: 2}),
	"Beat: this process runs":                            func(s *scene) { s.pass(liveness.PauseAfter - minHold); s.step(Event{Kind: Beat}) },
	"Beat: it runs again after a pause beyond its lease": func(s *scene) { s.pass(liveness.PauseAfter); s.step(Event{Kind: Beat}) },
	"Stale: another node has written, or may write":      only(Event{Kind: Stale}),
	"StandIn: this node writes, and is not the first":    only(Event{Kind: StandIn}),
	"StandIn: it does so as the elected leader": func(s *scene) {
		s.o.HasElections = func() bool { return true }
		s.step(Event{Kind: StandIn})
	},
	"Bypass: an object has not passed the first replica": only(Event{Kind: Bypass}),
	"Emptied: the copy has lost records":                 only(Event{Kind: Emptied}),
	"Wanted: an operation waits for the lead":            only(Event{Kind: Wanted}),
	"Timer: requests for leads are due":                  only(Event{Kind: Timer}),
	"Asked: another node asks for the lead":              func(s *scene) { s.askedBy(2) },
	"Asked: it asks again after Patience":                func(s *scene) { s.askedBy(2); s.pass(Patience); s.askedBy(2) },
	"Stop: this node is about to stop":                   only(Event{Kind: Stop}),
	"Deposed: this node is no leader any more":           only(Event{Kind: Deposed}),

	"Answered: all have given up the lead, none has used it": func(s *scene) { s.answer(s.ask(), Unused) },
	"Answered: one of them has used it": func(s *scene) {
		asks := s.ask()
		s.answer(asks[:1], Used)
		s.answer(asks[1:], Unused)
	},
	"Elected: this node succeeds another leader":  only(Event{Kind: Elected, OthersRan: true}),
	"Filled: the copy has its lost records again": func(s *scene) { s.step(Event{Kind: Emptied}); s.step(Event{Kind: Filled}) },
	"CaughtUp: it has all that the replaced copy had": func(s *scene) {
		s.place(Placement{Replicas: []ring.NodeID{1, 2, 3}, Since: 2, Replacing: true})
		s.step(Event{Kind: CaughtUp})
	},
	"Compared: all replicas were compared, and none changed": func(s *scene) { s.step(Event{Kind: Stale}); s.compare(Compared) },
	"Equal: this node has led that comparison":               func(s *scene) { s.step(Event{Kind: Bypass}); s.compare(Equal) },
}

func TestPackageCommentListsTheEvents(t *testing.T) {
	file, err := parser.ParseFile(token.NewFileSet(), "doc.go", nil, parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	found := regexp.MustCompile(`(?m)^\t([A-Z][A-Za-z]+) +(.*\S) +(\w+) +(\w+)$`).FindAllStringSubmatch(file.Doc.Text(), -1)
	var names []string
	for _, m := range found {
		name, s := m[1]+": "+m[2], newScene()
		if rows[name] == nil {
			t.Fatalf("no test of the row %q", name)
		}
		var g Grant
		if m[3] != "comes" {
			s.lead().Admit(&g, 0, Intent{Depends: true})
		}
		rows[name](s)
		lead := []string{Held: "stays", HandedOver: "ends", Lost: "lost"}[s.Check(&g)]
		if _, has := s.Lead(0); has && !g.IsHeld() {
			lead = "comes"
		}
		trust := strings.Fields("lacking inherited unsettled settled synced")[s.Trust(0)]
		if lead != m[3] || trust != m[4] {
			t.Errorf("%s: the comment says %s and %s, the code %s and %s", name, m[3], m[4], lead, trust)
		}
		names = append(names, m[1])
	}
	if names = slices.Compact(names); len(found) != len(rows) || len(names) != int(kinds) {
		t.Errorf("the comment has %d of %d rows, and %d of %d events", len(found), len(rows), len(names), kinds)
	}
}

func TestComparisonProvesNothingAboutLaterEvents(t *testing.T) {
	for name, e := range map[string]Event{"stale": {Kind: Stale}, "avoided": {Kind: Avoided, Node: 3}, "back": {Kind: PeerBack, Node: 3}} {
		s := newScene()
		s.step(Event{Kind: Stale})
		began := uint32(s.Disturbances(0))
		s.step(e)
		if s.step(Event{Kind: Compared, Count: began}); s.Trust(0) != Unsettled {
			t.Errorf("%s during the comparison: trust %d", name, s.Trust(0))
		}
		// While a replica is avoided, others go on to write in its place.
		if s.compare(Compared); (s.Trust(0) == Settled) != (name == "stale") {
			t.Errorf("%s before the comparison: trust %d", name, s.Trust(0))
		}
	}
}

func TestNextHolderWaitsForGrants(t *testing.T) {
	s := newScene().lead()
	var running, late Grant
	s.Admit(&running, 0, Intent{Depends: true})
	if got := s.askedBy(2); got != Later {
		t.Fatalf("answer %d while a grant is held", got)
	}
	if s.Admit(&late, 0, Intent{Depends: true}) != GetLead || s.Admit(&running, 0, Intent{Depends: true}) != Nothing {
		t.Error("only the operation that holds a grant may go on")
	}
	if asks := s.ask(); len(asks) > 0 {
		t.Error("the node asks for the lead before the other one has had it")
	}
	s.Release(&running)
	if first, second := s.askedBy(2), s.askedBy(2); first != Used || second != Unused || s.Hold(&running) {
		t.Errorf("answers %d and %d; the grant is %d", first, second, s.Check(&running))
	}
	s.pass(minHold)
	if a := s.answer(s.ask(), Used); !slices.Equal(a.Wake, []uint64{7}) {
		t.Errorf("the lead does not come back: %+v", a)
	}
}

// With new stamps, each of two nodes would find that its last request came before the other's next one.
func TestRepeatedRequestKeepsItsStamp(t *testing.T) {
	s := newScene()
	s.step(Event{Kind: Wanted})
	s.now = s.answer(s.step(Event{Kind: Timer, Stamp: 1}).Asks, Later).Due
	if asks := s.step(Event{Kind: Timer, Stamp: 2}).Asks; len(asks) != 2 || asks[0].Stamp != 1 {
		t.Errorf("%+v", asks)
	}
}

// Each node says only once that it has used the lead.
func TestDroppedAnswerCountsAsUsed(t *testing.T) {
	s := newScene()
	dropped := s.ask()
	s.step(Event{Kind: PeerBack, Node: 3})
	s.answer(dropped, Unused)
	if _, has := s.Lead(0); has {
		t.Fatal("answers from before a new connection count")
	}
	if s.answer(s.step(Event{Kind: Timer}).Asks, Unused); s.Trust(0) != Inherited {
		t.Errorf("trust %d", s.Trust(0))
	}
}

func TestAdmit(t *testing.T) {
	states := []func() *scene{
		func() *scene { return newScene() },
		func() *scene { s := newScene(); s.answer(s.ask(), Used); return s },
		func() *scene { s := newScene().lead(); s.step(Event{Kind: Stale}); return s },
		func() *scene { return newScene().lead() },
		func() *scene {
			s := newScene().lead()
			s.place(Placement{Replicas: []ring.NodeID{1}, Since: 2})
			s.step(Event{Kind: Stale})
			return s
		},
	}
	// Without the lead, inherited, unsettled, synced, and as the only replica.
	for intent, want := range map[Intent][]Need{
		{}:                               {Nothing, Nothing, Nothing, Nothing, Nothing},
		{Majority: true}:                 {GetLead, ReadQuorum, Nothing, Nothing, Nothing},
		{Majority: true, Wary: true}:     {GetLead, ReadQuorum, Nothing, Nothing, Nothing},
		{Depends: true}:                  {GetLead, ReadQuorum, ReadQuorum, Nothing, Nothing},
		{Depends: true, Wary: true}:      {GetLead, ReadQuorum, ReadQuorum, ReadQuorum, Nothing},
		{Majority: true, Fallback: true}: {Nothing, Nothing, Nothing, Nothing, Nothing},
		{Depends: true, Fallback: true}:  {ReadQuorum, ReadQuorum, ReadQuorum, ReadQuorum, ReadQuorum},
	} {
		for i, state := range states {
			if got := state().Admit(new(Grant), 0, intent); got != want[i] {
				t.Errorf("%+v in state %d needs %d, want %d", intent, i, got, want[i])
			}
		}
	}
}

func TestStrictNeed(t *testing.T) {
	const now = 5
	for _, c := range []struct {
		intent  Intent
		swept   bool
		flags   uint32
		collect bool
	}{
		{Intent{Record: now, Depends: true}, false, unsettled, false},
		{Intent{Record: now, Depends: true, Wary: true}, true, 0, true},
		{Intent{Record: now - 1}, false, 0, true},
		{Intent{Record: now - 1, Depends: true}, true, unsettled, false},
		{Intent{Wary: true}, true, unsettled, false},
		{Intent{Depends: true}, true, 0, true},
		{Intent{Absent: true, Depends: true}, true, 0, false},
		{Intent{Absent: true, Depends: true}, true, unsettled, true},
	} {
		if got := c.intent.strictNeed(c.flags|hasRivals, now, c.swept) == ReadQuorum; got != c.collect {
			t.Errorf("%+v", c)
		}
	}
}
