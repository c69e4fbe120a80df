package forming

import (
	"maps"
	"slices"

	"kvstore/cluster/ring"
)

// Attempt is one node's attempt to learn which cluster it may enter, or to found one. It runs in
// rounds: Ask returns the node's request to itself, AskOthers the request to all others after its
// own answer, and Judge evaluates the answers.
type Attempt struct {
	self    ring.NodeID
	members []ring.NodeID // all nodes, including self
	cluster uint64        // id of the cluster to found
	stage   stage
	void    []uint64  // clusters that can never be founded any more
	rivals  []Promise // promises that were in the way in the previous round
}

// stage is the progress of an attempt.
type stage uint8

const (
	asking  stage = iota // asks for the others' promises
	binding              // promises its own cluster in the next round
	bound                // has promised, and asks the others to promise the same
)

// Step is the next action after a round.
type Step uint8

const (
	// Again: start the next round at once.
	Again Step = iota
	// Wait: nothing can be decided now. Start another Attempt later.
	Wait
	// Found: found Outcome.Cluster, if the node's own promise is unchanged.
	Found
	// Follow: enter Outcome.Cluster, if Promise.Follow still allows it.
	Follow
)

// Outcome is the result of a round.
type Outcome struct {
	Step    Step
	Cluster uint64
	Void    []uint64  // for Promise.Follow
	Held    []Promise // promises that are in the way
}

// NewAttempt returns an attempt of the node self among all members. Fresh is a random number, the
// id of the cluster if the node founds one. It must be different for each attempt.
func NewAttempt(self ring.NodeID, members []ring.NodeID, fresh uint64) *Attempt {
	return &Attempt{self: self, members: members, cluster: fresh}
}

// Ask returns the node's request to itself, which comes first, so that the founder is bound before
// any other node. It binds itself only once, so a promise that it has abandoned is void for ever.
func (a *Attempt) Ask() Request {
	if a.stage != binding {
		return Request{}
	}
	return a.bind()
}

func (a *Attempt) bind() Request { return Request{Cluster: a.cluster, Founder: a.self, Void: a.void} }

// AskOthers returns the request to all others, after the node's own answer to Ask.
func (a *Attempt) AskOthers(own Answer) Request {
	if a.isBound(own) && a.stage != asking {
		a.stage = bound
		return a.bind()
	}
	return Request{}
}

func (a *Attempt) isBound(own Answer) bool { return own.Promise == Promise{a.cluster, a.self} }

// Judge evaluates the answers of a round by node id, including the node's own. Nodes that did not
// answer are absent from the map.
func (a *Attempt) Judge(answers map[ring.NodeID]Answer) Outcome {
	a.judgeRivals(answers)
	own, in, promised := answers[a.self], uint64(0), 0
	var held []Promise
	for _, id := range slices.Sorted(maps.Keys(answers)) {
		answer := answers[id]
		if answer.In != 0 {
			in = answer.In
		}
		switch p := answer.Promise; {
		case a.isBound(answer):
			promised++
		case p.Founder != 0 && !slices.Contains(a.void, p.Cluster) && !slices.Contains(held, p):
			held = append(held, p)
		}
	}
	judged := !slices.ContainsFunc(held, func(p Promise) bool { return !slices.Contains(a.rivals, p) })
	a.rivals = held
	wait := Outcome{Step: Wait, Held: held}
	if in != 0 {
		if _, ok := own.Promise.Follow(a.self, in, a.void); ok {
			return Outcome{Step: Follow, Cluster: in, Void: a.void}
		}
	}
	switch {
	case a.stage == bound && !a.isBound(own):
		return wait // it has promised another founder's cluster
	case !judged:
		return Outcome{Step: Again}
	case in != 0 || len(answers) < len(a.members) || a.self != a.founder(answers):
		return wait
	case promised == len(a.members):
		return Outcome{Step: Found, Cluster: a.cluster}
	case a.stage == asking:
		a.stage = binding
	case len(held) > 0:
		return wait
	}
	return Outcome{Step: Again}
}

// founder returns the node that should found a cluster: the one with the lowest id among those that
// have promised their own cluster, or else among all.
func (a *Attempt) founder(answers map[ring.NodeID]Answer) ring.NodeID {
	first := ring.NodeID(0)
	for id, answer := range answers {
		if answer.Promise.Founder == id && (first == 0 || id < first) {
			first = id
		}
	}
	if first == 0 {
		first = slices.Min(a.members)
	}
	return first
}

// judgeRivals finds the promises of the previous round that are void: their founder has answered
// since with another promise, or all nodes have answered and none of them is the founder.
func (a *Attempt) judgeRivals(answers map[ring.NodeID]Answer) {
	for _, p := range a.rivals {
		founder, answered := answers[p.Founder]
		void := founder.Promise.Cluster != p.Cluster && founder.In != p.Cluster
		if !answered {
			void = len(answers) == len(a.members) && !slices.Contains(a.members, p.Founder)
		}
		if void && !slices.Contains(a.void, p.Cluster) {
			a.void = append(a.void, p.Cluster)
		}
	}
}
