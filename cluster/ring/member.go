package ring

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
)

// NodeID identifies a node for the lifetime of its data directory. Zero means no node.
type NodeID uint64

// String returns the id as 16 hexadecimal digits.
func (id NodeID) String() string { return fmt.Sprintf("%016x", uint64(id)) }

// ParseNodeID parses the format of String.
func ParseNodeID(s string) (NodeID, error) {
	n, err := strconv.ParseUint(s, 16, 64)
	if err != nil || len(s) != 16 {
		return 0, fmt.Errorf("node id %q is not 16 hexadecimal digits", s)
	}
	return NodeID(n), nil
}

// State is a member's role in the ring. It does not say whether the process is alive.
type State uint8

// The states of a member.
const (
	Active  State = iota // holds its share
	Leaving              // hands over its partitions, and then leaves
	Joining              // admitted by name; holds nothing until Commit
	Removed              // declared dead: all nodes refuse it, and its positions go to others
)

// String returns the state's name.
func (s State) String() string {
	return [...]string{"active", "leaving", "joining", "removed"}[s&3]
}

// Member is a node of the ring.
type Member struct {
	ID NodeID
	// Incarnation is the one with which the member joined. Peers learn the current one from the
	// handshake.
	Incarnation uint64
	Name        string
	DC          string
	Rack        string  // racks of different DCs are different, even with equal names
	Weight      float64 // share relative to the other members; a member of weight zero holds nothing
	RPC         string  // addresses, host:port
	Gossip      string
	Client      string
	State       State
	// Full is the regular weight of a member whose Weight was lowered because its disk is low
	// (Relieve). Otherwise it is zero.
	Full float64
	// Auto says that a Removed member was removed automatically; see Remove.
	Auto bool
	// Standby says that a Joining member takes the place of the next member to go; see UseStandbys.
	Standby bool
}

// IsVoter reports whether the member counts in majorities. One that waits without data does not.
func (m *Member) IsVoter() bool { return m.State == Active || m.State == Leaving }

// holds reports whether the member may hold partitions.
func (m *Member) holds() bool { return m.State == Active && m.Weight > 0 }

const (
	// MaxMembers bounds a ring. With MaxPartitions, each of them still gets more than FewReplicas.
	MaxMembers = 4096
	// FewMembers is the size up to which a node can afford to talk to all others often.
	FewMembers = 10
	// MaxText bounds the length of the cluster's name and of each text field of a member.
	MaxText = 255
	// MaxWeight and MinWeight bound a nonzero weight, so that sums of weights stay exact enough to
	// compare.
	MaxWeight = 1e6
	MinWeight = 1e-6
)

// title returns the member's name for errors and notes.
func (m *Member) title() string {
	if m.Name == "" {
		return "node " + m.ID.String()
	}
	return m.Name
}

// validate checks the fields of one member.
func (m *Member) validate() error {
	if m.ID == 0 {
		return fmt.Errorf("member %q has no id", m.Name)
	}
	if math.IsNaN(m.Weight) || m.Weight != 0 && (m.Weight < MinWeight || m.Weight > MaxWeight) {
		return fmt.Errorf("member %s: weight %v is neither 0 nor from %v to %v", m.title(), m.Weight, MinWeight, MaxWeight)
	}
	if m.Full != 0 && !(m.Full > m.Weight && m.Full <= MaxWeight) {
		return fmt.Errorf("member %s: full weight %v at weight %v", m.title(), m.Full, m.Weight)
	}
	if m.State > Removed {
		return fmt.Errorf("member %s: unknown state %d", m.title(), m.State)
	}
	if m.Standby && m.State != Joining {
		return fmt.Errorf("member %s: a standby is %v", m.title(), m.State)
	}
	for _, text := range m.texts() {
		if len(*text) > MaxText {
			return fmt.Errorf("member %v: %.20q... is over %d bytes", m.ID, *text, MaxText)
		}
	}
	return nil
}

// texts returns the member's text fields in the order of their encoding.
func (m *Member) texts() [6]*string {
	return [6]*string{&m.Name, &m.DC, &m.Rack, &m.RPC, &m.Gossip, &m.Client}
}

// sortMembers validates members and returns a copy sorted by id.
func sortMembers(members []Member) ([]Member, error) {
	if len(members) > MaxMembers {
		return nil, fmt.Errorf("%d members, more than %d", len(members), MaxMembers)
	}
	sorted := slices.SortedFunc(slices.Values(members), func(a, b Member) int { return cmp.Compare(a.ID, b.ID) })
	for i := range sorted {
		if err := sorted[i].validate(); err != nil {
			return nil, err
		}
		if i > 0 && sorted[i-1].ID == sorted[i].ID {
			return nil, fmt.Errorf("member %v is named twice", sorted[i].ID)
		}
	}
	return sorted, nil
}
