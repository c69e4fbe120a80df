package forming

import (
	"errors"
	"reflect"
	"testing"

	"kvstore/cluster/ring"
)

type answers = map[ring.NodeID]Answer

func promised(cluster uint64, founder ring.NodeID) Answer {
	return Answer{Promise: Promise{cluster, founder}}
}

// After each round a node acts on the answers of the others.
func TestRounds(t *testing.T) {
	mine, rival, lost := promised(7, 1), promised(8, 2), promised(9, 4)
	none := Answer{}
	for _, c := range []struct {
		what   string
		self   ring.NodeID
		rounds []answers
		want   []Step
	}{
		{"all are free", 1, []answers{{1: none, 2: none, 3: none}, {1: mine, 2: mine, 3: mine}}, []Step{Again, Found}},
		{"one has not promised", 1, []answers{{1: none, 2: none, 3: none}, {1: mine, 2: mine, 3: none}}, []Step{Again, Again}},
		{"one is silent", 1, []answers{{1: none, 2: none}}, []Step{Wait}},
		{"one falls silent", 1, []answers{{1: none, 2: none, 3: none}, {1: mine, 2: mine}}, []Step{Again, Wait}},
		{"another one begins", 2, []answers{{1: none, 2: none, 3: none}}, []Step{Wait}},
		{"it has begun to", 1, []answers{{1: none, 2: rival, 3: rival}, {1: none, 2: rival, 3: rival}}, []Step{Again, Wait}},
		{"its founder gives up", 1, []answers{{1: none, 2: rival, 3: rival}, {1: none, 2: none, 3: rival}, {1: mine, 2: mine, 3: mine}}, []Step{Again, Again, Found}},
		{"a founder is lost", 1, []answers{{1: none, 2: lost, 3: none}, {1: none, 2: lost, 3: none}, {1: mine, 2: mine, 3: mine}}, []Step{Again, Again, Found}},
		{"it may be lost", 1, []answers{{1: none, 2: lost}, {1: none, 2: lost}}, []Step{Again, Wait}},
		{"there is a cluster", 3, []answers{{2: {In: 5}, 3: none}}, []Step{Follow}},
		{"there is one, and a promise in the way", 3, []answers{{2: {In: 5}, 3: lost}, {2: {In: 5}, 3: lost}}, []Step{Again, Wait}},
		{"there is one, and a promise to a lost node", 3, []answers{{1: none, 2: {In: 5}, 3: lost}, {1: none, 2: {In: 5}, 3: lost}}, []Step{Again, Follow}},
		{"it gives way", 1, []answers{{1: none, 2: none, 3: none}, {1: mine, 2: mine, 3: none}, {1: rival, 2: rival, 3: mine}}, []Step{Again, Again, Wait}},
	} {
		t.Run(c.what, func(t *testing.T) {
			a := NewAttempt(c.self, []ring.NodeID{1, 2, 3}, 7)
			for i, round := range c.rounds {
				a.Ask()
				a.AskOthers(round[c.self])
				if got := a.Judge(round); got.Step != c.want[i] {
					t.Fatalf("round %d: %+v, want step %d", i+1, got, c.want[i])
				}
			}
		})
	}
}

func TestVotes(t *testing.T) {
	for _, c := range []struct {
		what    string
		before  Promise
		request Request
		want    Promise
	}{
		{"only asked", Promise{}, Request{}, Promise{}},
		{"free", Promise{}, Request{Cluster: 7, Founder: 1}, Promise{7, 1}},
		{"bound to another", Promise{8, 2}, Request{Cluster: 7, Founder: 1}, Promise{8, 2}},
		{"bound to one that is void", Promise{8, 2}, Request{Cluster: 7, Founder: 1, Void: []uint64{6, 8}}, Promise{7, 1}},
		{"its own founder", Promise{8, 5}, Request{Cluster: 7, Founder: 1}, Promise{7, 1}},
		{"about to follow", Promise{8, 0}, Request{Cluster: 7, Founder: 1}, Promise{7, 1}},
	} {
		if next, a := c.before.Vote(5, c.request); next != c.want || a.Promise != c.want {
			t.Errorf("%s: promised %+v, answers %+v, want %+v", c.what, next, a, c.want)
		}
	}
}

func TestMessages(t *testing.T) {
	for _, r := range []Request{{}, {Cluster: 7, Founder: 1}, {Cluster: 7, Founder: 1, Void: []uint64{8, 9}}} {
		var got Request
		if err := got.Decode(r.Append(nil)); err != nil || !reflect.DeepEqual(got, r) {
			t.Errorf("%+v became %+v, %v", r, got, err)
		}
	}
	a, got := Answer{In: 3, Promise: Promise{7, 1}}, Answer{}
	if err := got.Decode(a.Append(nil)); err != nil || got != a {
		t.Errorf("%+v became %+v, %v", a, got, err)
	}
	half := Request{Cluster: 7}
	for name, b := range map[string][]byte{"empty": nil, "cut short": make([]byte, 20), "without a founder": half.Append(nil), "too long": make([]byte, requestHead+8*maxVoid+8)} {
		var r Request
		if err := r.Decode(b); !errors.Is(err, ErrMessage) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if err := got.Decode(make([]byte, AnswerSize+1)); !errors.Is(err, ErrMessage) {
		t.Errorf("an answer that is too long: %v", err)
	}
}
