package replicate

import (
	"time"

	"kvstore/cluster/coordinator/deadline"
	"kvstore/cluster/flush"
	"kvstore/cluster/op"
	"kvstore/cluster/owner"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
)

// Target says where a write goes, and under which rules. The write owns it, and lends it to its Replication
// and its Runner. From Start to the Outcome only the replication may use it.
type Target struct {
	View     *quorum.View // a replication goes on by a newer one if the partition changes
	Key      replica.Key
	Levels   op.Levels
	Deadline deadline.Deadline
	Grant    owner.Grant
	Origin   ring.NodeID // the client's node; 0 for this one
	OriginID uint64      // of the request there
	// OriginPos is the position of Origin if its own acknowledgement completes the client's request
	// there, else -1. It gets Payload.Reply with the object then.
	OriginPos int
	Partition ring.Partition
	Strict    bool // a strict key is written
}

// Aim sets an empty target to a key.
func (t *Target) Aim(v *quorum.View, key replica.Key, l op.Levels) {
	t.View, t.Key, t.Partition, t.Levels, t.OriginPos = v, key, v.Ring.PartitionOf(key.Token), l, -1
}

// Follow makes the target go by a newer view, in which the key may belong to the other half of its partition.
func (t *Target) Follow(v *quorum.View) {
	t.View, t.Partition = v.WithLogFrom(t.View.LogFrom), v.Ring.PartitionOf(t.Key.Token)
}

// IsAlone reports whether no other node gets the write.
func (t *Target) IsAlone() bool {
	return len(t.View.Lists[t.Partition]) == 1 && t.View.Local[t.Partition] == 0
}

// IsMajority reports whether a majority of the replicas has to acknowledge the write.
func (t *Target) IsMajority() bool {
	return t.Levels.W.IsMajority(t.View.Placements[t.Partition].N)
}

// Place returns the placement of the write's partition.
func (t *Target) Place() *quorum.Placement { return &t.View.Placements[t.Partition] }

// IsApart reports whether the write runs without other data centres; see quorum.Placement.Scope.
func (t *Target) IsApart() bool { return t.Place().IsApart(t.Levels.W) }

// Scope returns the positions that the write may wait for.
func (t *Target) Scope() uint64 { return t.Place().Scope(t.Levels.W) }

// IsQuorum is IsMajority for the replicas in the write's scope.
func (t *Target) IsQuorum() bool { return t.Place().IsQuorum(t.Levels.W) }

// DependsOnOrigin reports whether the same level may mean other replicas for a write of another node.
func (t *Target) DependsOnOrigin() bool { return t.Place().DependsOnOrigin(t.Levels.W) }

// Lead returns the name of the lead under which the write runs; see owner.Local.
func (t *Target) Lead() ring.Partition { return t.View.LeadOf(t.Partition, t.Levels.W) }

// survey is quorum.View.SurveyAt for the write.
func (t *Target) survey() (usable, unknown uint64) {
	usable, _, unknown = t.View.SurveyAt(t.Partition, t.Levels.W)
	return usable, unknown
}

// AllowTransfer gives a large object the time that it takes.
func (t *Target) AllowTransfer(size int) {
	if more := deadline.TransferTime(size); more > 0 {
		t.Deadline.AllowWork(time.Now(), more)
	}
}

// Payload is what a replication sends. Its memory is borrowed until the Outcome.
type Payload struct {
	Object    []byte      // the encoded object, or a list of entries
	Links     []byte      // of the versions in Object; see package lineage
	Proofs    []byte      // of the objects in Object, or nil; see Replication.WantsProofs
	Reply     []byte      // see Target.OriginPos
	Replies   []ReplyList // of a batch, or riders; nil if they must not travel with the object
	IsShared  bool        // Object has the run of a group, whose message is no large one up to wire.MaxInOrder
	IsList    bool        // Object is a list of entries
	Fenced    bool        // all keys are strict, so a term refuses a replica that was passed over
	Covering  bool        // see wire.Covering
	Depends   bool        // the reply or the effect depends on the value
	Confirms  bool        // Object has digests of keys that were only read
	IsDurable bool        // a copy of the list counts only once it is flushed, whatever the policy of its node
	Urgency   flush.Urgency
}

// Outcome is how a replication has ended.
type Outcome struct {
	Err    error    // nil, op.ErrTimeout or ErrStale
	Unseen [][]byte // the answers of replicas that hold what the object does not cover
	// LeadLost says that the lead was given up before the object could be passed on with it. The reply may be
	// wrong then, and must not be sent.
	LeadLost bool

	// The rest is set only for a list of entries.
	Met         bool // enough nodes have acknowledged
	Confirmed   bool // those that differ in a key that was only read are not needed for that
	StoredStale bool // some replicas are stale, and with them enough have stored the entries
}
