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
	Majority                 // a write is answered once a majority has stored it
	Carry                    // a leader writes a record in its own term before a reply tells of it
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
	Margin                   // a deadline of an earlier term is extended by the greatest clock skew
	Later                    // a version has a later time than the one that it replaces

	// Rules is the number of rules, and the last of them.
	Rules = Later
)

func (r Rule) String() string {
	return [Rules + 1]string{
		"none", "promise", "holder", "collect", "order", "majority", "carry", "confirm", "fresh", "finish", "merge", "rejoin",
		"horizon", "list", "enter", "one", "resume", "unknown", "deadline", "expiry", "margin", "later",
	}[r]
}
