package term

// Rule is an invariant of strict keys. A simulation leaves one out to prove that its checks notice.
// The zero Rule leaves out none.
type Rule uint8

// The rules.
const (
	Promise  Rule = iota + 1 // a replica refuses a leader whose term is below the promised one
	Holder                   // a replica promises a term to one node
	Collect                  // a leader begins with the newest record of a majority that has promised its term
	Order                    // records are ordered by term first, then by time
	Majority                 // a write is answered once a majority has stored it, with fsync=always on its disks
	Carry                    // a leader writes a record in its own term before a reply tells of it, unless a majority vouches for it
	Confirm                  // a reply without an effect waits until a majority confirms the leader's record
	Fresh                    // a confirmation counts only if it was asked for after the operation began
	Finish                   // a read returns only what a majority holds
	Merge                    // a record that hints or repairs store below the promise does not count as accepted
	Rejoin                   // a replica that may have lost writes votes once it has what the others hold and promised
	Horizon                  // a replica that has forgotten a tombstone stores nothing that is as old
	List                     // a replica refuses requests that were made by an older list of replicas
	Enter                    // a node that enters a list votes once it has what its predecessor held and promised
	One                      // an entrant takes these only from nodes that vote themselves
	Resume                   // after a change of the list, a write needs a majority of the new list
	Unknown                  // a write that was sent to a replica is never reported as refused
	Deadline                 // an operation does not begin after its client's timeout
	Expiry                   // a key expires by a write of the leader, not by each node's clock
	Margin                   // a command on an expired key waits until the clocks of earlier leaders are past its deadline
	Later                    // a version has a later time than the one that it replaces

	// The rules of package journal:
	Journal      // a transaction that writes a strict key and uses another one commits by journal
	Base         // an entry builds only on records that are decided
	Claim        // a branch does not vote once its partition has answered that it lacks the entry
	Hold         // an entry holds its keys, whatever becomes of the claim of its branch
	ConfirmYes   // a vote counts once a majority has stored the entry
	ConfirmNo    // a leader says that it lacks an entry once a majority has confirmed its term
	All          // nothing is applied before all partitions have voted
	Keep         // a committed entry is dropped only after all partitions have acknowledged their effects
	Inherit      // the entries that a new leader finds hold their keys
	CarryJournal // a new leader writes the journal in its own term before any other record
	Recover      // replicas finish old entries without being asked
	Proof        // a program runs again only if a leader proves that its entry was never applied
	Pending      // a read turns to the leader if the journal of a replica has an effect that its record lacks

	// The rules of package retry:
	Force  // an inquiry writes its key in the present term, even an absent one
	Bar    // a first attempt does not run after an inquiry about it
	Chain  // a write counts as not run only if no link is missing
	Home   // a transaction with effects writes its home
	Behind // a write does not run again after a later one of its pipeline
	Hide   // in the default mode, a second attempt hides the first

	// The rules of package journal against a power failure, for runs on several partitions with fsync=everysec:
	FlushVote    // a vote counts once a majority has flushed it
	FlushEffects // an entry is stripped or dropped only after its effects are flushed likewise
	FlushCarry   // a new leader has the journal flushed likewise before it uses it

	// Rules is the number of rules, and the last of them.
	Rules = FlushCarry
)

func (r Rule) String() string {
	return [Rules + 1]string{
		"none", "promise", "holder", "collect", "order", "majority", "carry", "confirm", "fresh", "finish", "merge", "rejoin",
		"horizon", "list", "enter", "one", "resume", "unknown", "deadline", "expiry", "margin", "later",
		"journal", "base", "claim", "hold", "confirm-yes", "confirm-no", "all", "keep", "inherit", "carry-journal", "recover", "proof",
		"pending", "force", "bar", "chain", "home", "behind", "hide", "flush-vote", "flush-effects", "flush-carry",
	}[r]
}
