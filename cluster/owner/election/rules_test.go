package election

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"kvstore/cluster/liveness"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
)

// script plays events to one node. The replicas are 1, 2 and 3; node 4 has none.
type script struct {
	t *testing.T
	Facts
	state    State
	contacts map[ring.NodeID]liveness.Contact
}

// newScript returns a node of a healthy cluster, in which a node leads in term 5.
func newScript(t *testing.T, self, leader ring.NodeID) *script {
	s := &script{t: t, contacts: map[ring.NodeID]liveness.Contact{1: liveness.Fit, 2: liveness.Fit, 3: liveness.Fit, 4: liveness.Fit}}
	s.Facts = Facts{
		Now: time.Unix(1e9, 0), Self: self, Replicas: []ring.NodeID{1, 2, 3}, Health: Well,
		Contact: func(id ring.NodeID) liveness.Contact { return s.contacts[id] }, Missing: func() ring.NodeID { return 0 },
		Promised: 5, VotedFor: leader, Admits: self == leader, HasTenure: self == leader,
	}
	s.state.Step(&s.Facts, Event{})
	return s
}

var (
	roleNames = []string{"follows", "pre-candidate", "candidate", "leads", "transfers"}
	kindNames = []string{"Status", "PreVote", "PreVoteGranted", "TimeoutNow", "Inquiry", "Redirects", "Preferred", "Appointed", "Vacancy"}
)

// on makes a step, and compares the role and the actions. Each message must name the term and the leader.
func (s *script) on(e Event, want string) {
	s.t.Helper()
	a := s.state.Step(&s.Facts, e)
	s.Admits = s.state.Admits()
	words := []string{roleNames[s.state.Role]}
	if s.state.Role == Follower {
		words[0] += fmt.Sprintf(" %d", s.state.Leader)
	}
	for _, m := range a.Send {
		words = append(words, fmt.Sprintf("%s to %d", kindNames[m.Kind], m.To))
		if m.Term != s.state.Term || m.Leader != s.state.Leader {
			s.t.Errorf("%+v is sent in the state %+v", m, s.state)
		}
	}
	if a.Campaign {
		words = append(words, "campaigns")
	}
	if got := strings.Join(words, ", "); got != want {
		s.t.Fatalf("%q, want %q", got, want)
	}
}

func (s *script) after(d time.Duration, want string) {
	s.t.Helper()
	s.Now = s.Now.Add(d)
	s.on(Event{Cause: Tick}, want)
}

func from(sender ring.NodeID, k Kind, term vclock.Term, leader ring.NodeID) Event {
	return Event{Received, sender, Message{Kind: k, Term: term, Leader: leader}}
}

func (e Event) about(subject ring.NodeID) Event {
	e.Message.Subject = subject
	return e
}

var drained, campaigned = Event{Cause: Drained}, Event{Cause: Campaigned}

func TestHighestTermNamesTheLeader(t *testing.T) {
	for role := range Transferring + 1 {
		s := newScript(t, 2, 2)
		s.state.Role, s.HasTenure = role, role >= Leader
		s.on(from(1, Status, 6, 3), "follows 3")
		s.Promised, s.VotedFor, s.HasTenure = 7, 1, false
		s.after(0, "follows 1")
	}
}

func TestMessageOfAnOldTermOnlyGetsTheStatus(t *testing.T) {
	for kind := range Appointed + 1 {
		newScript(t, 2, 1).on(from(3, kind, 4, 3), "follows 1, Status to 3")
		newScript(t, 2, 2).on(from(1, kind, 4, 2), "leads, Status to 1")
	}
}

func TestOwnWordOutweighsHearsay(t *testing.T) {
	s := newScript(t, 2, 1)
	s.on(from(4, Status, 5, 3), "follows 1")
	s.on(from(3, Status, 5, 3), "follows 3")
	s.on(from(3, Status, 5, 0), "follows 0, Status to 1, Status to 3")
	s.on(from(4, Status, 5, 2), "follows 0")
	s.on(from(4, Status, 5, 1), "follows 1")
}

func TestPreVoteIsRefusedWhileTheLeaderIsHeard(t *testing.T) {
	newScript(t, 1, 1).on(from(3, PreVote, 5, 1), "leads, Status to 3")
	s := newScript(t, 2, 1)
	s.contacts[1] = liveness.Heard
	s.on(from(3, PreVote, 5, 1), "follows 1, Status to 3, Redirects to 1")
	s.contacts[1] = liveness.Quiet
	s.on(from(3, PreVote, 5, 1), "follows 1, PreVoteGranted to 3")
}

func TestFollowerRedirectsRequests(t *testing.T) {
	s, request := newScript(t, 2, 1), Event{Cause: Misrouted, Node: 4}
	s.on(request, "follows 1, Status to 4, Redirects to 1")
	s.on(request, "follows 1, Status to 4")
	s.Health = Refusing
	s.after(again, "follows 1")
	s.on(request, "follows 1, Status to 4, Inquiry to 1")
}

func TestPreVoteNeedsALostLeaderAndARequest(t *testing.T) {
	s := newScript(t, 2, 1)
	s.contacts[1], s.IsWanted = liveness.Quiet, true
	s.after(0, "follows 1, Inquiry to 1")
	s.contacts[1], s.IsWanted = liveness.Lost, false
	s.after(0, "follows 1, Status to 1, Status to 3")
	s.after(time.Hour, "follows 1")
	s.IsWanted = true
	s.after(0, "pre-candidate, PreVote to 1, PreVote to 3")
	s.after(again-1, "pre-candidate")
	s.after(1, "pre-candidate, PreVote to 1, PreVote to 3")
	s.contacts[1] = liveness.Heard
	s.on(from(3, PreVoteGranted, 5, 1), "follows 1, Inquiry to 1")
}

func TestCampaignNeedsAMajorityOfPreVotes(t *testing.T) {
	s := newScript(t, 2, 1)
	s.Replicas, s.contacts[1], s.IsWanted = []ring.NodeID{1, 2, 3, 4, 5}, liveness.Lost, true
	s.after(0, "pre-candidate, PreVote to 1, PreVote to 3, PreVote to 4, PreVote to 5")
	s.on(from(3, PreVoteGranted, 5, 1), "pre-candidate")
	s.on(from(3, PreVoteGranted, 5, 1), "pre-candidate")
	s.on(from(4, PreVoteGranted, 5, 1), "candidate, campaigns")
}

func TestSuccessorNeedsNoPreVote(t *testing.T) {
	s := newScript(t, 2, 1)
	s.on(from(1, TimeoutNow, 5, 2), "candidate, campaigns")
	s.on(from(1, TimeoutNow, 5, 2), "candidate")
	s.Promised, s.VotedFor, s.HasTenure = 6, 2, true
	s.on(campaigned, "leads, Status to 1, Status to 3")
}

func TestOnlyARunningReplicaCampaigns(t *testing.T) {
	tells := map[ring.NodeID]string{2: ", Status to 1, Status to 3"}
	for self, health := range map[ring.NodeID]Health{2: Stopping, 4: Well} {
		s := newScript(t, self, 1)
		s.Health, s.IsWanted = health, true
		s.on(from(1, TimeoutNow, 5, self), "follows 0"+tells[self])
	}
}

// Node 2 dies after it has won the vote of node 1, and before node 3 has heard of that.
func TestIdleReplicasAgreeOnALostLeader(t *testing.T) {
	voter, other := newScript(t, 1, 2), newScript(t, 3, 1)
	voter.Promised, voter.contacts[2], other.contacts[2] = 6, liveness.Lost, liveness.Lost
	voter.after(0, "follows 2, Status to 2, Status to 3")
	other.on(from(1, Status, 6, 2), "follows 2, Status to 1, Status to 2")
	voter.on(from(3, Status, 6, 2), "follows 2")
}

func TestLoserWaitsByItsRank(t *testing.T) {
	for self, wait := range map[ring.NodeID]time.Duration{1: again, 2: 3 * again} {
		s := newScript(t, self, 3)
		s.IsWanted = true
		s.on(from(3, TimeoutNow, 5, self), "candidate, campaigns")
		s.on(campaigned, "follows 0")
		s.after(wait-1, "follows 0")
		s.after(1, fmt.Sprintf("pre-candidate, PreVote to %d, PreVote to 3", 3-self))
	}
}

func TestLeaderStaysUntilItLosesAMajority(t *testing.T) {
	s := newScript(t, 1, 1)
	s.on(Event{Cause: Connected, Node: 3}, "leads, Status to 3")
	s.contacts[2], s.contacts[3] = liveness.Quiet, liveness.Lost
	s.after(time.Hour, "leads")
	s.contacts[2] = liveness.Lost
	s.Members = []ring.Member{{ID: 1}, {ID: 2}, {ID: 3}, {ID: 4}}
	s.after(0, "follows 0, Status to 2, Status to 3, Status to 4")
}

func TestNewConnectionTellsWhoLeads(t *testing.T) {
	newScript(t, 1, 1).on(Event{Cause: Connected, Node: 4}, "leads, Status to 4")
	s := newScript(t, 4, 2)
	s.on(Event{Cause: Connected, Node: 3}, "follows 2")
	s.on(Event{Cause: Connected, Node: 2}, "follows 2, Inquiry to 2")
	s.on(from(2, Status, 5, 0), "follows 0") // it has restarted
}

func TestLeaderCampaignsWhenARequestNeedsATerm(t *testing.T) {
	s := newScript(t, 1, 1)
	s.HasTenure = false
	s.after(0, "leads")
	s.IsWanted = true
	s.after(0, "candidate, campaigns")
}

func TestOnlyTheLeaderTransfers(t *testing.T) {
	s := newScript(t, 2, 3)
	s.on(from(1, Appointed, 5, 2), "follows 3, Status to 1")
	s.on(drained, "follows 3")
}

func TestStoppingLeaderTransfersToTheFirstFitReplica(t *testing.T) {
	s := newScript(t, 1, 1)
	s.Health, s.contacts[2] = Stopping, liveness.Heard
	s.after(0, "transfers")
	s.on(drained, "follows 3, Status to 2, TimeoutNow to 3")
}

func TestFormerReplicaTransfers(t *testing.T) {
	s := newScript(t, 1, 1)
	s.Replicas = []ring.NodeID{2, 3, 4}
	s.after(0, "transfers")
	s.on(drained, "follows 2, TimeoutNow to 2, Status to 3, Status to 4")
}

func TestRefusingLeaderTransfersToAReplicaThatRedirects(t *testing.T) {
	s := newScript(t, 1, 1)
	s.Health = Refusing
	s.on(from(2, Inquiry, 5, 1), "leads, Status to 2")
	s.on(from(4, Redirects, 5, 1).about(4), "leads, Status to 4")
	s.on(from(3, Redirects, 5, 1).about(3), "transfers, Status to 3")
	s.on(drained, "follows 3, Status to 2, TimeoutNow to 3")
}

func TestLackingLeaderAsksForASuccessor(t *testing.T) {
	s := newScript(t, 1, 1)
	s.Health = Lacking
	s.after(0, "leads, Vacancy to 2, Vacancy to 3")
	s.after(1, "leads")
	s.on(from(3, Redirects, 5, 1).about(3), "transfers, Status to 3")

	s = newScript(t, 2, 1)
	s.on(from(1, Vacancy, 5, 1), "follows 1, Redirects to 1")
	s.Health = Lacking
	s.on(from(1, Vacancy, 5, 1), "follows 1")
}

func TestLeaderTransfersAroundALinkThatStaysCut(t *testing.T) {
	s, redirect := newScript(t, 1, 1), from(2, Redirects, 5, 1).about(3)
	s.contacts[3] = liveness.Lost
	s.on(redirect, "leads, Status to 2")
	s.contacts[3] = liveness.Heard
	s.after(bridgeAfter, "leads")
	s.contacts[3] = liveness.Lost // the wait begins anew
	s.on(redirect, "leads, Status to 2")
	s.after(bridgeAfter-1, "leads")
	s.on(redirect, "leads, Status to 2")
	s.after(1, "leads")
	s.on(redirect, "transfers, Status to 2")
	s.on(drained, "follows 2, TimeoutNow to 2, Status to 3")
}

func TestAppointedReplicaLeadsOnceItIsFit(t *testing.T) {
	s := newScript(t, 2, 1)
	s.Replicas = []ring.NodeID{2, 1, 3}
	s.after(0, "follows 1, Appointed to 1")

	s, claim := newScript(t, 1, 1), from(2, Appointed, 5, 1)
	s.on(claim, "leads, Status to 2")
	s.Replicas, s.contacts[2] = []ring.NodeID{2, 1, 3}, liveness.Heard
	s.on(claim, "leads, Status to 2")
	s.contacts[2] = liveness.Fit
	s.on(claim.about(3), "leads, Status to 2") // node 3 would lose its leader
	s.on(claim, "transfers, Status to 2")
}

func TestIllLeaderTransfersSeldom(t *testing.T) {
	s := newScript(t, 1, 1)
	s.Health = Ill
	s.after(0, "leads")
	s.after(illAfter-1, "leads")
	s.after(1, "transfers")
	s.state.Role, s.Admits = Leader, true // the leadership has come back
	s.after(calmFor-1, "leads")
	s.after(1, "transfers")
	s.on(drained, "follows 2, TimeoutNow to 2, Status to 3")
}

func TestFirstReplicaLeadsAgainWhenAllIsCalm(t *testing.T) {
	s := newScript(t, 1, 2)
	s.after(wellAfter-1, "follows 2")
	s.after(1, "follows 2, Preferred to 2")
	s.after(claimEvery-1, "follows 2")
	s.after(1, "follows 2, Preferred to 2")

	s, claim := newScript(t, 2, 2), from(1, Preferred, 5, 2)
	s.ClientsWait = true
	s.on(claim, "leads, Status to 1")
	s.ClientsWait = false
	s.on(claim, "transfers, Status to 1")
	s.state.Role, s.Admits = Leader, true // the leadership has come back
	s.on(claim, "leads, Status to 1")
	s.after(calmFor, "leads")
	s.on(claim, "transfers, Status to 1")
}
