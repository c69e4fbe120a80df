package ring

import (
	"cmp"
	"errors"
	"fmt"
	"math/bits"
	"slices"

	"kvstore/config/profile"

	"github.com/cespare/xxhash/v2"
)

const (
	// DefaultPartitions is the number of partitions of a cluster that asks for none.
	DefaultPartitions = 256
	// MaxPartitions is one partition per slot.
	MaxPartitions = Slots
	// MaxReplicas bounds N. Above it the latency of a quorum costs more than its safety gains.
	MaxReplicas = 16
)

// Partition is a run of consecutive slots, the unit of placement. After a doubling the numbers are not in
// the order of the slots; see InOrder.
type Partition uint16

// Epoch counts the rings of a cluster. Every change increments it.
type Epoch uint64

// Ring is the table of partitions and the members that hold them. It is immutable; all its methods
// may be called concurrently.
type Ring struct {
	ClusterID   uint64
	ClusterName string
	Generation  uint64 // raised by Recover; a ring of a higher generation is newer, whatever the epochs
	Epoch       Epoch
	Planned     Epoch // the last epoch in which transfers were planned or aborted
	Q           int   // partitions, a power of two
	Doublings   int   // how often Q was doubled; see Double
	Follows     bool  // Q follows the nodes; see ErrOutgrown
	Preparing   bool  // for a doubling or the switch to logs, so no journal gets an entry; the next ring ends that
	N           int   // replicas per partition as configured; with PerDC their sum
	PerDC       []DCReplicas
	// FormerN and FormerPerDC are the configured replica counts before a change of N or PerDC that
	// is not done. Abort restores them. FormerN is 0 when no such change is under way.
	FormerN     int
	FormerPerDC []DCReplicas
	Paused      bool // no transfer begins
	// Protected is false if the cluster began without protected mode. Only the checks of an old directory read it.
	// Releases before this field created only unprotected clusters.
	Protected bool
	Profile   profile.Profile // None in a ring of 0.9.0, until package transition stores one
	Agreement Agreement
	Members   []Member // sorted by id
	Preferred []NodeID // members that come first in their lists, in this order; see Prefer
	// OnePrimary prefers a primary although Preferred names none; see PrimaryOrder.
	OnePrimary bool
	// LocalPrimaries gives each data centre a primary of its own for requests at local levels; see Prefer.
	LocalPrimaries bool
	// Prev lists the voters of the previous ring, sorted; it is empty in the first ring of a
	// generation. Nothing reads it, because the voters for the next ring are in this one. It is
	// still encoded, and so part of the hash by which nodes of two releases recognize the same
	// ring. It can go together with the encoding versions that contain it.
	Prev      []NodeID
	Gone      []Gone     // members that left or were removed, the newest MaxGone, oldest first
	Transfers []Transfer // sorted by partition; those of one partition in the order in which they happen

	shift    uint     // slot >> shift is the rank of the partition
	starts   []uint32 // index in table at which each preference list starts, and the end of the last one
	table    []uint16 // Q preference lists of member indexes, end to end
	ids      []NodeID // table as ids
	longest  int      // length of the longest list
	partners []pairing
	racks    []uint16  // the rack of each member, numbered in order of members
	eligible memberSet // the members that may be fallbacks
	census   census    // of those members
	hash     uint64
}

// DCReplicas is the number of replicas of each partition in a data centre.
type DCReplicas struct {
	DC string
	N  int
}

// Gone is a former member. Its id is never admitted again.
type Gone struct {
	ID      NodeID
	Name    string
	Removed bool // it was declared dead; otherwise it handed over its data
	Auto    bool // it was removed automatically; see Remove
}

// MaxGone is the number of former members that a ring remembers. Older ones are refused as unknown
// nodes.
const MaxGone = 256

// NewerThan reports whether r replaces o, which may be nil.
func (r *Ring) NewerThan(o *Ring) bool {
	return o == nil || cmp.Or(cmp.Compare(r.Generation, o.Generation), cmp.Compare(r.Epoch, o.Epoch)) > 0
}

// Voters returns the members that decide on the next ring, sorted by id: the Active and the Leaving
// ones.
func (r *Ring) Voters() []NodeID {
	voters := make([]NodeID, 0, len(r.Members))
	for i := range r.Members {
		if r.Members[i].IsVoter() {
			voters = append(voters, r.Members[i].ID)
		}
	}
	return voters
}

// CountVoters returns how many voters meet a condition, and how many there are.
func (r *Ring) CountVoters(meets func(NodeID) bool) (meeting, all int) {
	for i := range r.Members {
		if m := &r.Members[i]; m.IsVoter() {
			if all++; meets(m.ID) {
				meeting++
			}
		}
	}
	return meeting, all
}

// assemble checks the fields and the table, and derives the lookup tables.
func (r *Ring) assemble() error {
	if err := checkShape(r.Q, r.N); err != nil {
		return err
	}
	if err := checkPerDC(r.N, r.PerDC); err != nil {
		return err
	}
	if err := r.checkFormer(); err != nil {
		return err
	}
	if len(r.ClusterName) > MaxText {
		return fmt.Errorf("cluster name is over %d bytes", MaxText)
	}
	sorted, err := sortMembers(r.Members)
	if err != nil {
		return err
	}
	r.Members = sorted
	if err := cmp.Or(r.checkPast(), r.checkPreferred(), r.checkDoublings(), r.checkAgreement()); err != nil {
		return err
	}
	r.shift = slotBits - uint(bits.TrailingZeros(uint(r.Q)))
	if err := r.fillIDs(); err != nil {
		return err
	}
	if err := r.checkTransfers(); err != nil {
		return err
	}
	r.derivePartners()
	r.racks = numberRacks(r.Members)
	r.takeCensus()
	r.hash = xxhash.Sum64(r.Append(nil))
	return nil
}

// checkPast checks Prev and Gone.
func (r *Ring) checkPast() error {
	if len(r.Prev) > MaxMembers || len(r.Gone) > MaxGone {
		return errors.New("too many former voters or members")
	}
	for i, id := range r.Prev {
		if id == 0 || i > 0 && r.Prev[i-1] >= id {
			return errors.New("former voters out of order")
		}
	}
	for i, g := range r.Gone {
		again := slices.ContainsFunc(r.Gone[:i], func(other Gone) bool { return other.ID == g.ID })
		if g.ID == 0 || again || len(g.Name) > MaxText || r.Member(g.ID) != nil {
			return fmt.Errorf("former member %v is named twice, or is a member", g.ID)
		}
	}
	return nil
}

// checkFormer checks FormerN and FormerPerDC.
func (r *Ring) checkFormer() error {
	if r.FormerN == 0 && len(r.FormerPerDC) == 0 {
		return nil
	}
	if err := checkShape(r.Q, r.FormerN); err != nil {
		return err
	}
	return checkPerDC(r.FormerN, r.FormerPerDC)
}

// checkShape checks the two numbers with which a cluster is created.
func checkShape(q, n int) error {
	if q < 1 || q > MaxPartitions || q&(q-1) != 0 {
		return fmt.Errorf("%d partitions: not a power of two from 1 to %d", q, MaxPartitions)
	}
	if n < 1 || n > MaxReplicas {
		return fmt.Errorf("%d replicas: not from 1 to %d", n, MaxReplicas)
	}
	return nil
}

// checkPerDC checks replicas per data centre, which add up to n.
func checkPerDC(n int, perDC []DCReplicas) error {
	sum := 0
	for i, dc := range perDC {
		if i > 0 && perDC[i-1].DC >= dc.DC {
			return fmt.Errorf("replicas of data centre %q are named twice or not in order", dc.DC)
		}
		if dc.DC == "" || len(dc.DC) > MaxText || dc.N < 1 {
			return fmt.Errorf("data centre %.20q with %d replicas: needs a name and at least 1; leave out the data centres that are to have none", dc.DC, dc.N)
		}
		sum += dc.N
	}
	if len(perDC) > 0 && sum != n {
		return fmt.Errorf("%d replicas: those of the data centres add up to %d", n, sum)
	}
	return nil
}

// fillIDs derives ids and the set of possible fallbacks from the table.
func (r *Ring) fillIDs() error {
	if len(r.starts) != r.Q+1 || int(r.starts[r.Q]) != len(r.table) {
		return errors.New("table is not of the ring's size")
	}
	r.ids = make([]NodeID, len(r.table))
	for p := range r.Q {
		list := r.table[r.starts[p]:r.starts[p+1]]
		if len(list) < 1 || len(list) > MaxReplicas {
			return fmt.Errorf("partition %d has %d replicas", p, len(list))
		}
		r.longest = max(r.longest, len(list))
		for i, m := range list {
			switch {
			case int(m) >= len(r.Members):
				return errors.New("table names a member that is none")
			case slices.Contains(list[:i], m):
				return fmt.Errorf("partition %d names member %v twice", p, r.Members[m].ID)
			case r.Members[m].State == Joining:
				return fmt.Errorf("partition %d names member %v, which is joining", p, r.Members[m].ID)
			case r.Members[m].State != Removed:
				r.eligible.add(m)
			}
			r.ids[int(r.starts[p])+i] = r.Members[m].ID
		}
	}
	return nil
}

// numberRacks returns the rack number of each member. Racks are numbered from zero in the order in
// which members name them.
func numberRacks(members []Member) []uint16 {
	type rack struct{ dc, name string }
	numbers := make(map[rack]uint16)
	racks := make([]uint16, len(members))
	for i := range members {
		name := rack{members[i].DC, members[i].Rack}
		number, found := numbers[name]
		if !found {
			number = uint16(len(numbers))
			numbers[name] = number
		}
		racks[i] = number
	}
	return racks
}

// EffectiveN returns the greatest number of replicas that a partition has. It is below N when too
// few members hold partitions.
func (r *Ring) EffectiveN() int { return r.longest }

// PartitionOf returns the partition of a token.
func (r *Ring) PartitionOf(t Token) Partition { return r.OfSlot(t.Slot()) }

// OfSlot returns the partition of a slot.
func (r *Ring) OfSlot(s Slot) Partition { return r.atRank(int(s >> r.shift)) }

// SlotRange returns the first and the last slot of a partition.
func (r *Ring) SlotRange(p Partition) (first, last Slot) {
	rank := r.rankOf(p)
	return Slot(rank << r.shift), Slot((rank+1)<<r.shift - 1)
}

// TokenRange returns the half-open range [lo, hi) of a partition's tokens.
func (r *Ring) TokenRange(p Partition) (lo, hi Token) {
	first, last := r.SlotRange(p)
	return Token(first) << hashBits, (Token(last) + 1) << hashBits
}

// Replicas returns a partition's preference list: the nodes that answer reads and count toward
// quorums. Lists differ in length while replicas are added. The caller must not modify it.
func (r *Ring) Replicas(p Partition) []NodeID {
	from, to := r.starts[p], r.starts[p+1]
	return r.ids[from:to:to]
}

// ReplicaIndexes returns a partition's preference list as indexes into Members. The caller must not
// modify it.
func (r *Ring) ReplicaIndexes(p Partition) []uint16 {
	from, to := r.starts[p], r.starts[p+1]
	return r.table[from:to:to]
}

// Holds reports whether a node is among a partition's replicas.
func (r *Ring) Holds(p Partition, id NodeID) bool { return slices.Contains(r.Replicas(p), id) }

// Fallbacks appends the fallbacks of a partition to dst: the replicas of the following partitions,
// clockwise, each once. Nodes in racks without a replica come first. Removed members and partners
// of replicas are left out. Their number is bounded (fallbackRoom), because no tombstone of the
// partition is collected while one of them is down.
func (r *Ring) Fallbacks(p Partition, dst []NodeID) []NodeID {
	room := r.fallbackRoomOf(p)
	var taken [MaxReplicas + 1]uint16
	writers := append(taken[:0], r.ReplicaIndexes(p)...)
	var crowded memberSet // of racks
	for _, m := range writers {
		crowded.add(r.racks[m])
	}
	if len(r.partners) > 0 && r.partners[p].id != 0 {
		writers = append(writers, r.partners[p].member)
	}
	open := r.eligible
	for _, m := range writers {
		open.remove(m)
	}
	apart, beside := r.countCandidates(&room, writers, crowded)
	for pass, candidates := range [2]dcCounts{apart, beside} {
		for i, left := int(r.starts[p+1]), room.fits(candidates); left > 0; i++ {
			m := r.table[i%len(r.table)]
			if open.has(m) && crowded.has(r.racks[m]) == (pass == 1) && room.take(r.Members[m].DC) {
				open.remove(m)
				dst = append(dst, r.Members[m].ID)
				left--
			}
		}
	}
	return dst
}

// Index returns a member's index in Members.
func (r *Ring) Index(id NodeID) (index int, found bool) {
	return slices.BinarySearchFunc(r.Members, id, func(m Member, id NodeID) int { return cmp.Compare(m.ID, id) })
}

// Member returns a member, or nil if the ring has none with that id. The caller must not modify it.
func (r *Ring) Member(id NodeID) *Member {
	i, found := r.Index(id)
	if !found {
		return nil
	}
	return &r.Members[i]
}

// Hash returns a hash of the whole ring: equal rings have equal hashes.
func (r *Ring) Hash() uint64 { return r.hash }
