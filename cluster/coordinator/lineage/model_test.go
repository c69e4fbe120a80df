package lineage

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"kvstore/cluster/op"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// version is a strict record, with the writes that are part of it.
type version struct {
	object vclock.Object
	writes []Name
}

// TestJudgeAgainstHistories lets leaders build on any earlier version, as after a failure, with clocks that
// collide. Whichever links are lost, a verdict is true or unknown. With all links none is unknown.
func TestJudgeAgainstHistories(t *testing.T) {
	counts := make(map[Outcome]int)
	for seed := range uint64(3000) {
		draw := rand.New(rand.NewPCG(seed, 0))
		versions, term, loses := []version{{}}, vclock.Term(1), draw.IntN(2) == 0
		var names []Name
		var links []byte
		for range 1 + draw.IntN(10) {
			base := versions[len(versions)-1]
			if draw.IntN(3) == 0 {
				base, term = versions[draw.IntN(len(versions))], term+1
			}
			next, at, signatures := version{writes: slices.Clone(base.writes)}, base.object.Time(), []byte(nil)
			for range draw.IntN(3) {
				name := Name{1 + hlc.Timestamp(draw.IntN(int(at)+2)), uint32(len(names))}
				if names = append(names, name); draw.IntN(4) > 0 {
					signatures = AppendSignature(signatures, name, fmt.Append(nil, name))
					next.writes, at = append(next.writes, name), max(at, name.Time)
				}
			}
			next.object.Strict = vclock.Strict{Term: term, Carried: at + 1}
			if versions = append(versions, next); !loses || draw.IntN(3) > 0 {
				links = EndLink(BeginLink(links, 7, &base.object), &next.object, signatures)
			}
		}
		last := versions[draw.IntN(len(versions))]
		for i, v := range Judge(stateOf(t, &last.object, 0, true), links, names) {
			want := Verdict{Outcome: NotRun}
			if slices.Contains(last.writes, names[i]) {
				want = Verdict{Ran, fmt.Append(nil, names[i])}
			}
			isTrue := v.Outcome == want.Outcome && string(v.Reply) == string(want.Reply)
			if counts[v.Outcome]++; !isTrue && (v.Outcome != Unknown || !loses) {
				t.Fatalf("seed %d: %v is %v, want %v", seed, names[i], v, want)
			}
		}
	}
	if len(counts) != 3 {
		t.Errorf("the histories have only these outcomes: %v", counts)
	}
}

func stateOf(t *testing.T, o *vclock.Object, horizon hlc.Timestamp, strict bool) *State {
	t.Helper()
	s, ok := ReadState(AppendState(nil, o, horizon, strict))
	if !ok {
		t.Fatal("the state does not survive its encoding")
	}
	return &s
}

// assignment plays one order of events in the default mode. A failed node has stored the first attempt of a SET,
// which reaches the next soft primary at some point.
type assignment struct {
	t           *testing.T
	held, first vclock.Object
	link, links []byte
	clock       hlc.Timestamp
	rerun       *op.Rerun
	answered    bool
	shown       []string // the values that a reader of each version sees
}

var assigned = Name{Time: 10, By: 1}

func (a *assignment) set(o *vclock.Object, by vclock.Incarnation, name Name, value string) (link []byte) {
	a.clock++
	link = BeginLink(nil, 7, o)
	if _, err := o.Update(vclock.Dot{Node: by, Time: a.clock}, nil, vclock.Sibling{Kind: vclock.String, Value: []byte(value)}); err != nil {
		a.t.Fatal(err)
	}
	return EndLink(link, o, AppendSignature(nil, name, []byte("OK")))
}

// The events of an assignment.
const (
	arrives    = iota // the first attempt, with its link
	isRepaired        // the same without it
	otherWrite
	otherRerun // of another node's client
	inquiry
	secondAttempt
	events
)

func (a *assignment) step(event int, admits func(Attempt, *vclock.Object) bool) {
	switch event {
	case arrives, isRepaired:
		var merged vclock.Object
		vclock.Merge(&merged, &a.held, &a.first)
		if a.held = *merged.Clone(); event == arrives {
			a.links = append(a.links, a.link...)
		}
	case otherWrite, otherRerun:
		if a.clock++; event == otherRerun {
			a.held.Hide(a.clock + 1)
		}
		a.links = append(a.links, a.set(&a.held, 3, Name{}, "other")...)
	case inquiry:
		s := stateOf(a.t, a.held.Clone(), 0, false)
		v := Judge(s, a.links, []Name{assigned})[0]
		a.clock++
		if a.rerun, a.answered = nil, a.answered || v.Outcome == Ran; v.Outcome == NotRun {
			a.rerun = &op.Rerun{After: a.clock, Seen: s.Context}
		}
	case secondAttempt:
		if a.rerun != nil && !a.answered && admits(ReadAttempt(Attempt{Rerun: a.rerun}.Append(nil)), &a.held) {
			a.held.Hide(a.rerun.After + 1)
			a.links, a.answered = append(a.links, a.set(&a.held, 3, Name{}, "mine")...), true
		}
	}
	a.shown = slices.Compact(append(a.shown, string(a.held.Value(0, nil).Data)))
}

// TestAssignmentShowsOnce tries all orders of six events. No reader sees the value again after another one, unless
// the second attempt runs without its test.
func TestAssignmentShowsOnce(t *testing.T) {
	play := func(admits func(Attempt, *vclock.Object) bool) (twice, answered int) {
		for order := range events * events * events * events * events * events {
			a := &assignment{t: t, clock: assigned.Time}
			a.link = a.set(&a.first, 2, assigned, "mine")
			for range 6 {
				a.step(order%events, admits)
				order /= events
			}
			if i := slices.Index(a.shown, "mine"); slices.Contains(a.shown[i+1:], "mine") {
				twice++
			}
			if a.answered {
				answered++
			}
		}
		return twice, answered
	}
	if twice, answered := play(Attempt.MayRunOn); twice > 0 || answered == 0 {
		t.Errorf("the value shows twice in %d orders, and the client is answered in %d", twice, answered)
	}
	if twice, _ := play(func(Attempt, *vclock.Object) bool { return true }); twice == 0 {
		t.Error("the second attempt needs no test")
	}
}

func TestVanishedVersionsProveNothing(t *testing.T) {
	verdicts := Judge(stateOf(t, new(vclock.Object), 10, true), nil, []Name{{Time: 9}, {Time: 10}})
	if verdicts[0].Outcome != Unknown || verdicts[1].Outcome != NotRun {
		t.Errorf("around the horizon: %v", verdicts)
	}
}

func TestLongRepliesAreNotKept(t *testing.T) {
	made := &vclock.Object{Strict: vclock.Strict{Term: 1, Carried: 20}}
	for size, isKept := range map[int]bool{0: true, MaxReply: true, MaxReply + 1: false} {
		link := EndLink(BeginLink(nil, 7, new(vclock.Object)), made, AppendSignature(nil, assigned, make([]byte, size)))
		if v := Judge(stateOf(t, made, 0, true), link, []Name{assigned})[0]; v.Outcome != Ran || (v.Reply != nil) != isKept {
			t.Errorf("a reply of %d bytes: outcome %d, %d bytes", size, v.Outcome, len(v.Reply))
		}
	}
}
