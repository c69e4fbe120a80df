package ring

import (
	"encoding/binary"
	"errors"
	"math"
	"slices"

	"kvstore/config/profile"

	"github.com/cespare/xxhash/v2"
)

// A ring is encoded with big-endian integers. A text is a length byte and its bytes.
//
//	"kvring" | version 2 to 13, 1 byte | cluster id 8 | cluster name |
//	generation 8 | epoch 8 | planned 8 | paused 1 | Q 2 | N 1 |
//	DC count 1 | DCs | member count 2 | members | voter count 2 | former voters |
//	gone count 2 | gone | Q lists | transfer count 4 | transfers | relieved | former | flags |
//	preferred | doubled | choices | standbys | profile | agreement | xxhash64 8
//	DC        name, replicas 1
//	member    id 8 | incarnation 8 | weight 8 (IEEE 754) | state 1 |
//	          name, DC, rack, RPC, gossip, client
//	voter     id 8
//	gone      id 8 | removed 1 | name
//	list      length 1 | member indexes of 2 bytes
//	transfer  partition 2 | from 2 | to 2 | step 1; nodes as member indexes, ff ff for none
//	relieved  absent in version 2; from version 3: count 2, then for each member with a
//	          full weight: member index 2 | full weight 8
//	former    absent before version 4; then FormerN 1 | DC count 1 | DCs
//	flags     absent before version 6; then Protected 1 | Auto 1 of each member, then of each gone
//	preferred absent before version 7; then count 2 | ids of 8 bytes
//	doubled   absent before version 8; then Doublings 1 | Preparing 1
//	choices   absent before version 10; then LocalPrimaries 1 | Follows 1 | OnePrimary 1
//	standbys  absent before version 11; then Standby 1 of each member
//	profile   absent before version 12; then Profile 1
//	agreement absent before version 13; then Agreement 1
//
// Append writes the lowest version that can hold the ring:
//
//	2  by default
//	3  if a member has a full weight
//	4  if a change of the replica count is not done
//	5  if the cluster is protected; the layout is that of version 4, and FormerN may be 0
//	6  if a member or a former one was removed automatically
//	7  if primaries are preferred
//	8  if the partitions were doubled, or that is being prepared
//	9  if each data centre has its own primaries; the layout is that of version 8
//	10 if the partitions follow the nodes, or a primary is preferred without a name
//	11 if a member is a standby
//	12 if the profile is stored
//	13 if the partitions have logs, or switch to them
//
// Members are sorted by id, so equal rings have equal encodings.
const (
	codecMagic   = "kvring"
	codecVersion = 13
	noMember     = 0xffff

	// MaxEncoded is the size of the largest possible encoding.
	MaxEncoded = 128 + MaxText + MaxReplicas*(2+MaxText) + MaxMembers*(25+6*(1+MaxText)) + MaxMembers*8 + MaxGone*(10+MaxText) +
		MaxPartitions*(1+MaxReplicas*2) + MaxPartitions*(1+MaxReplicas)*transferSize + 2 + MaxMembers*relievedSize +
		2 + MaxReplicas*(2+MaxText) + 1 + MaxMembers + MaxGone + 2 + MaxMembers*8 + 2 + 3 + MaxMembers + 2
	transferSize = 7
	relievedSize = 10
)

// ErrCorrupt is wrapped by every decoding error except ErrNewer.
var ErrCorrupt = errors.New("corrupt ring")

// ErrNewer means that a newer release encoded the ring: the version is unknown, but the checksum,
// which ends every version, is correct.
var ErrNewer = errors.New("ring of a newer version")

// Append appends the ring's encoding to dst.
func (r *Ring) Append(dst []byte) []byte { return r.append(dst, byIndex) }

// naming is how an encoding refers to members.
type naming bool

const (
	byIndex naming = false
	// byID has an id of 8 bytes in the place of each member index, and 0 for none. A new member
	// shifts the indexes, but leaves most of this encoding as it is. Only deltas use it.
	byID naming = true
)

// appendRef appends a reference to the member with an index, which may be noMember.
func (r *Ring) appendRef(dst []byte, m uint16, refs naming) []byte {
	switch {
	case refs == byIndex:
		return binary.BigEndian.AppendUint16(dst, m)
	case m == noMember:
		return binary.BigEndian.AppendUint64(dst, 0)
	}
	return binary.BigEndian.AppendUint64(dst, uint64(r.Members[m].ID))
}

func (r *Ring) append(dst []byte, refs naming) []byte {
	start := len(dst)
	relieved := r.relieved()
	version := byte(2)
	switch {
	case r.Agreement != ByRegisters:
		version = 13
	case r.Profile != profile.None:
		version = 12
	case r.hasStandby():
		version = 11
	case r.Follows || r.OnePrimary:
		version = 10
	case r.LocalPrimaries:
		version = 9
	case r.Doublings > 0 || r.Preparing:
		version = 8
	case len(r.Preferred) > 0:
		version = 7
	case r.hasAuto():
		version = 6
	case r.Protected:
		version = 5
	case r.FormerN != 0:
		version = 4
	case len(relieved) > 0:
		version = 3
	}
	dst = append(append(dst, codecMagic...), version)
	dst = binary.BigEndian.AppendUint64(dst, r.ClusterID)
	dst = appendText(dst, r.ClusterName)
	dst = binary.BigEndian.AppendUint64(dst, r.Generation)
	dst = binary.BigEndian.AppendUint64(dst, uint64(r.Epoch))
	dst = binary.BigEndian.AppendUint64(dst, uint64(r.Planned))
	dst = appendBool(dst, r.Paused)
	dst = binary.BigEndian.AppendUint16(dst, uint16(r.Q))
	dst = appendReplication(dst, r.N, r.PerDC)
	dst = binary.BigEndian.AppendUint16(dst, uint16(len(r.Members)))
	for i := range r.Members {
		dst = r.Members[i].append(dst)
	}
	dst = binary.BigEndian.AppendUint16(dst, uint16(len(r.Prev)))
	for _, id := range r.Prev {
		dst = binary.BigEndian.AppendUint64(dst, uint64(id))
	}
	dst = binary.BigEndian.AppendUint16(dst, uint16(len(r.Gone)))
	for _, g := range r.Gone {
		dst = binary.BigEndian.AppendUint64(dst, uint64(g.ID))
		dst = appendText(appendBool(dst, g.Removed), g.Name)
	}
	dst = r.appendTable(dst, refs)
	if version > 2 {
		dst = binary.BigEndian.AppendUint16(dst, uint16(len(relieved)))
		for _, i := range relieved {
			dst = r.appendRef(dst, uint16(i), refs)
			dst = binary.BigEndian.AppendUint64(dst, math.Float64bits(r.Members[i].Full))
		}
	}
	if version > 3 {
		dst = appendReplication(dst, r.FormerN, r.FormerPerDC)
	}
	if version > 5 {
		for _, flag := range r.flags() {
			dst = appendBool(dst, *flag)
		}
	}
	if version > 6 {
		dst = binary.BigEndian.AppendUint16(dst, uint16(len(r.Preferred)))
		for _, id := range r.Preferred {
			dst = binary.BigEndian.AppendUint64(dst, uint64(id))
		}
	}
	if version > 7 {
		dst = appendBool(append(dst, byte(r.Doublings)), r.Preparing)
	}
	if version > 9 {
		dst = appendBool(appendBool(appendBool(dst, r.LocalPrimaries), r.Follows), r.OnePrimary)
	}
	if version > 10 {
		for i := range r.Members {
			dst = appendBool(dst, r.Members[i].Standby)
		}
	}
	if version > 11 {
		dst = append(dst, byte(r.Profile))
	}
	if version > 12 {
		dst = append(dst, byte(r.Agreement))
	}
	return binary.BigEndian.AppendUint64(dst, xxhash.Sum64(dst[start:]))
}

// hasAuto reports whether a member or a former one was removed automatically.
func (r *Ring) hasAuto() bool {
	return slices.ContainsFunc(r.Members, func(m Member) bool { return m.Auto }) || slices.ContainsFunc(r.Gone, func(g Gone) bool { return g.Auto })
}

// flags returns the flags of version 6 in the order of their encoding.
func (r *Ring) flags() []*bool {
	flags := []*bool{&r.Protected}
	for i := range r.Members {
		flags = append(flags, &r.Members[i].Auto)
	}
	for i := range r.Gone {
		flags = append(flags, &r.Gone[i].Auto)
	}
	return flags
}

// appendReplication appends a configured replica count.
func appendReplication(dst []byte, n int, perDC []DCReplicas) []byte {
	dst = append(dst, byte(n), byte(len(perDC)))
	for _, dc := range perDC {
		dst = append(appendText(dst, dc.DC), byte(dc.N))
	}
	return dst
}

// relieved returns the indexes of the members whose full weight is set.
func (r *Ring) relieved() (indexes []int) {
	for i := range r.Members {
		if r.Members[i].Full != 0 {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// appendTable appends the preference lists and the transfers.
func (r *Ring) appendTable(dst []byte, refs naming) []byte {
	for p := range Partition(r.Q) {
		list := r.ReplicaIndexes(p)
		dst = append(dst, byte(len(list)))
		for _, m := range list {
			dst = r.appendRef(dst, m, refs)
		}
	}
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(r.Transfers)))
	for _, t := range r.Transfers {
		dst = binary.BigEndian.AppendUint16(dst, uint16(t.Partition))
		for _, id := range [2]NodeID{t.From, t.To} {
			m := noMember
			if at, found := r.Index(id); found {
				m = at
			}
			dst = r.appendRef(dst, uint16(m), refs)
		}
		dst = append(dst, byte(t.Step))
	}
	return dst
}

// append appends the member's encoding.
func (m *Member) append(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint64(dst, uint64(m.ID))
	dst = binary.BigEndian.AppendUint64(dst, m.Incarnation)
	dst = binary.BigEndian.AppendUint64(dst, math.Float64bits(m.Weight))
	dst = append(dst, byte(m.State))
	for _, text := range m.texts() {
		dst = appendText(dst, *text)
	}
	return dst
}

// Encode returns the ring's encoding.
func (r *Ring) Encode() []byte { return r.Append(nil) }

func appendText(dst []byte, text string) []byte {
	return append(append(dst, byte(len(text))), text...)
}

func appendBool(dst []byte, is bool) []byte {
	if is {
		return append(dst, 1)
	}
	return append(dst, 0)
}
