package raft

import (
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// MessageType says what a Message asks or answers. Each constant names the fields that it uses.
type MessageType uint8

// The types of messages.
const (
	// MsgAppend brings a follower a Suffix, which may be empty. It has Last, Commit, Stored, Everywhere, Round, Attempt
	// and WantsReply.
	MsgAppend MessageType = iota + 1
	// MsgAppendReply says up to where the follower has Stored the leader's log. It has Commit and Whole, and echoes
	// Round. A leader or candidate of a lower term gets an empty one.
	MsgAppendReply
	// MsgReject says that the follower's log lacks the place of a Suffix. It describes that log by Last, Commit and Terms,
	// and echoes Round and Attempt.
	MsgReject

	// MsgVote asks for a vote.
	MsgVote
	// MsgVoteReply grants it, with the voter's Last, Standing and IsSalvaged, and the last of its Memberships.
	MsgVoteReply
	// MsgVoteRefusal says that the replica knew the term before, and so will never grant it.
	MsgVoteRefusal
	// MsgFetch asks a voter for the next entries of its log that ends at Prev. It describes the candidate's log as
	// MsgReject does.
	MsgFetch
	// MsgFetchReply has a Suffix.
	MsgFetchReply

	// MsgReadIndex asks the leader up to where the reads of a Round must see its log.
	MsgReadIndex
	// MsgReadIndexReply names that place as Last, and echoes Round.
	MsgReadIndexReply

	// MsgRecall asks a replica for its term.
	MsgRecall
	// MsgRecallReply has that Term and the last of its Memberships, and echoes Round.
	MsgRecallReply

	// MsgLeave asks the leader whether the log does without the sender. Round is the epoch of a target that does.
	MsgLeave
	// MsgLeaveReply says so. It has a Suffix without entries, and echoes Round.
	MsgLeaveReply
)

// Message goes from one replica of a partition to another.
type Message struct {
	Type     MessageType
	From, To ring.NodeID
	Term     vclock.Term

	Suffix
	// Last and Commit are those of the sender's log. Its disk has the leader's log up to Stored.
	Last, Commit Position
	Stored       Index
	// Everywhere is an index up to which all replicas have stored the leader's log.
	Everywhere Index
	// Whole is the index up to which the sender's store has all effects, or 0.
	Whole Index
	// Round numbers the questions of a sender, so that it knows which one an answer follows.
	Round uint64
	// Attempt counts how often the leader has gone back in its log for this follower.
	Attempt    uint32
	WantsReply bool
	Standing   Standing
	IsSalvaged bool
}

// Suffix is the Entries that follow Prev in the sender's log.
type Suffix struct {
	Prev    Position
	Entries []Entry
	// Memberships has those of the entries. With IsJump it has all earlier ones too.
	Memberships Memberships
	// IsJump says that Prev is committed, and that the sender has no earlier entries for the receiver. Terms and Horizon
	// then replace what the receiver would have learnt from those.
	IsJump  bool
	Terms   Terms
	Horizon hlc.Timestamp
}
