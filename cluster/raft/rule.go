package raft

import "kvstore/storage/invariant"

// Rule is a part of an invariant. A test leaves one out to prove that its checks notice. The zero Rule leaves out none.
type Rule string

// The rules, with the numbers of their invariants in the package comment.
const (
	RunInItsTerm Rule = "run-in-its-term" // 1

	OnlyDecided Rule = "only-decided" // 2

	RefuseLowerTerms Rule = "refuse-lower-terms" // 3
	FlushPromise     Rule = "flush-promise"

	StoreBeforeAck  Rule = "store-before-ack" // 4
	StoreOwnCopy    Rule = "store-own-copy"
	CommitInOwnTerm Rule = "commit-in-own-term"

	AdoptLatestLog Rule = "adopt-latest-log" // 5
	LeaderApplied  Rule = "leader-applied"
	LeaderWhole    Rule = "leader-whole"

	JumpToDecided   Rule = "jump-to-decided" // 6
	ApplyBeforeJump Rule = "apply-before-jump"

	SourceApplied   Rule = "source-applied" // 7
	EnoughSources   Rule = "enough-sources"
	SameEdition     Rule = "same-edition"
	SameHole        Rule = "same-hole"
	DamageCostsVote Rule = "damage-costs-vote"

	RecallPromises Rule = "recall-promises" // 8
	RecallTwice    Rule = "recall-twice"
	RecallMembers  Rule = "recall-members"
	CountVoters    Rule = "count-voters"
	VoterApplied   Rule = "voter-applied"
	VoterWhole     Rule = "voter-whole"

	ReadCommitted Rule = "read-committed" // 9
	ReadConfirmed Rule = "read-confirmed"

	ReadIndexIsLast    Rule = "read-index-is-last" // 10
	ReadIndexConfirmed Rule = "read-index-confirmed"
	ReadApplied        Rule = "read-applied"
	ReadWhole          Rule = "read-whole"

	NamedTerm      Rule = "named-term" // 11
	RetryNeedsTail Rule = "retry-needs-tail"

	RunAfterHorizon Rule = "run-after-horizon" // 12
	AgreeApplied    Rule = "agree-applied"

	FlushTermStart Rule = "flush-term-start" // 13
	FlushJump      Rule = "flush-jump"

	NeverAhead    Rule = "never-ahead" // 14
	HoleUntilLast Rule = "hole-until-last"

	AwaitBase Rule = "await-base" // 15

	ListApplied Rule = "list-applied" // 16

	NoLateRefusal Rule = "no-late-refusal" // 17

	CountMembers      Rule = "count-members" // 18
	ElectByLatestLog  Rule = "elect-by-latest-log"
	ChangeWhenApplied Rule = "change-when-applied"
	ChangeInOwnTerm   Rule = "change-in-own-term"

	RunBeforeDivision  Rule = "run-before-division" // 19
	ReadBeforeDivision Rule = "read-before-division"
	BequeathApplied    Rule = "bequeath-applied"
	BequeathHole       Rule = "bequeath-hole"

	VouchWhenSound  Rule = "vouch-when-sound" // 20
	VouchForMembers Rule = "vouch-for-members"
)

// Testing has switches for tests. They work only in the build with invariants.
type Testing struct {
	Without Rule
	// Unchecked turns the assertions off, so that a test sees what a client would see.
	Unchecked bool
}

func (n *Node) keeps(r Rule) bool { return !invariant.Enabled || n.config.Testing.Without != r }

// assert panics unless an invariant holds. The text begins with the number of that invariant.
func (n *Node) assert(holds bool, text string) {
	if invariant.Enabled && !holds && !n.config.Testing.Unchecked { // only a failure pays for the text
		invariant.Check(holds, "raft: invariant "+text)
	}
}
