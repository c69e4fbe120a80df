package election

import (
	"encoding/binary"
	"errors"

	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
)

// Kind is the kind of a message. Nodes send these numbers.
type Kind uint8

// The kinds of messages. Those from Inquiry to Appointed go from a follower to its leader, which answers with a Status.
const (
	Status         Kind = iota // only tells the term and the leader; it also refuses a PreVote
	PreVote                    // would the receiver vote for the sender in the next term?
	PreVoteGranted             // it would
	TimeoutNow                 // the leader has stepped down in favour of the receiver
	Inquiry                    // does the receiver still lead?
	Redirects                  // the sender has had a request of Subject, and could lead
	Preferred                  // the sender is the first replica, and has lost Subject
	Appointed                  // likewise, and a new ring has made it the first
	Vacancy                    // the leader is Lacking: could the receiver lead?
)

// Message is what nodes tell each other about a partition. The body of a call is a list of them, with all fields big
// endian.
type Message struct {
	Partition ring.Partition
	Kind      Kind
	Term      vclock.Term // the highest that the sender knows
	Leader    ring.NodeID // whom the sender takes for the leader, or 0
	Subject   ring.NodeID // see the kinds; may be 0
}

var errMalformed = errors.New("malformed message about leaders")

func encode(messages []Message) []byte {
	body, err := binary.Append(nil, binary.BigEndian, messages)
	if err != nil {
		panic(err) // all fields have fixed sizes
	}
	return body
}

func decode(body []byte) ([]Message, error) {
	messages := make([]Message, len(body)/binary.Size(Message{}))
	if used, err := binary.Decode(body, binary.BigEndian, messages); err != nil || used != len(body) {
		return nil, errMalformed
	}
	return messages, nil
}
