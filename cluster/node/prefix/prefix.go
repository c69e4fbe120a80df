// Package prefix makes the strict prefixes of each member hold for the whole cluster.
//
// A registry has one entry for each node with prefixes: its setting, which only that node writes. The
// prefixes of all members are in force. So a prefix begins when the first node starts with it, and ends
// when the last one has started without it or has left the ring. Neither needs a majority.
//
// Nodes exchange the registry before requests use their connection, and keep it on disk. So a prefix holds
// at a node that joins or restarts, even while all nodes with the setting are down.
//
// A member that makes all keys strict has one more prefix. That matters where the ring does not decide it: before it
// stores a profile, and while members learn that it was moved to redis.
//
// A member may write in the default mode until it hears of a prefix. So the prefixes that all members have in their
// own settings are told apart: they are agreed, and no such write can follow.
//
// All methods may be called concurrently.
package prefix

import (
	"context"
	"encoding/hex"
	"slices"
	"strconv"
	"strings"
	"sync"

	"kvstore/cluster/node/registry"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/config/profile"
)

// Set is one node's view of the prefixes.
type Set struct {
	*registry.Registry
	o     registry.Options
	own   func(*ring.Ring) op.StrictKeys
	apply func(inForce, agreed op.StrictKeys)

	mu      sync.Mutex
	inForce op.StrictKeys // guarded by mu
	agreed  op.StrictKeys // guarded by mu
	ring    *ring.Ring    // guarded by mu: from which inForce derives
	digest  uint64        // guarded by mu: of the entries from which it derives
}

// Open returns the Set of a node whose setting in a ring, which may be nil, is own. It calls apply whenever other prefixes come into
// force or are agreed, the first time before it returns. o and saved are those of registry.Open.
func Open(o registry.Options, saved []byte, own func(*ring.Ring) op.StrictKeys, apply func(inForce, agreed op.StrictKeys)) (*Set, error) {
	r, err := registry.Open(o, saved)
	if err != nil {
		return nil, err
	}
	s := &Set{Registry: r, o: o, own: own, apply: apply}
	r.Watch(func([]registry.Update) { s.derive() })
	s.Refresh()
	return s, nil
}

// Refresh follows the ring. It also corrects this node's entry, of which others may have an earlier one.
func (s *Set) Refresh() {
	s.Assert(nameOf(s.o.Self), encode(s.own(s.o.Ring())))
	s.derive()
}

// Greet is that of the registry, followed by Refresh.
func (s *Set) Greet(id ring.NodeID) (request []byte, finish func(context.Context, []byte) error) {
	request, exchange := s.Registry.Greet(id)
	return request, func(ctx context.Context, answer []byte) error {
		defer s.Refresh()
		return exchange(ctx, answer)
	}
}

// derive puts the prefixes of the present members into force.
func (s *Set) derive() {
	s.mu.Lock()
	defer s.mu.Unlock()
	r, digest := s.o.Ring(), s.Digest()
	if r == s.ring && digest == s.digest {
		return
	}
	s.ring, s.digest = r, digest
	inForce, agreed, others := s.combine(r)
	isNew := !inForce.Equal(s.inForce)
	if !isNew && agreed.Equal(s.agreed) {
		return
	}
	s.inForce, s.agreed = inForce, agreed
	s.apply(inForce, agreed)
	switch {
	case !isNew:
	case len(others) > 0:
		s.o.Logger.Warn().Strs("prefixes", inForce.Prefixes).Bool("all", inForce.All).Strs("nodes", others).
			Msg("replication.strict_prefixes lacks prefixes of other nodes, or these have the profile redis; they hold here too")
	default:
		s.o.Logger.Info().Strs("prefixes", inForce.Prefixes).Bool("all", inForce.All).Msg("strict prefixes in force")
	}
}

// combine returns what any member has, what all have, and the names of those that have more than this node.
func (s *Set) combine(r *ring.Ring) (inForce, agreed op.StrictKeys, others []string) {
	own := s.own(r)
	inForce = op.StrictKeys{Prefixes: slices.Clone(own.Prefixes), All: own.All}
	if r != nil {
		agreed = op.StrictKeys{Prefixes: slices.Clone(own.Prefixes), All: own.All}
	}
	values := s.Values()
	for i := 0; r != nil && i < len(r.Members); i++ {
		m := &r.Members[i]
		if m.ID == s.o.Self {
			continue
		}
		has := decode(values[nameOf(m.ID)])
		agreed.All = agreed.All && has.All
		agreed.Prefixes = slices.DeleteFunc(agreed.Prefixes, func(p string) bool { return !slices.Contains(has.Prefixes, p) })
		more := slices.DeleteFunc(has.Prefixes, func(p string) bool { return slices.Contains(own.Prefixes, p) })
		isStricter := has.All && !own.All && r.Profile == profile.None // a stored profile decides the mode for all
		if len(more) > 0 || isStricter {
			others = append(others, m.Name)
		}
		inForce.Prefixes, inForce.All = append(inForce.Prefixes, more...), inForce.All || has.All
	}
	slices.Sort(inForce.Prefixes)
	inForce.Prefixes = slices.Compact(inForce.Prefixes)
	return inForce, agreed, others
}

func nameOf(id ring.NodeID) string { return strconv.FormatUint(uint64(id), 16) }

// allKeys stands for op.StrictKeys.All. Release 0.4.0 passes over it, because it is not hexadecimal.
const allKeys = "*"

// encode returns the value of an entry: each prefix in hexadecimal, with a comma after it.
func encode(keys op.StrictKeys) string {
	var b []byte
	for _, p := range keys.Prefixes {
		b = append(hex.AppendEncode(b, []byte(p)), ',')
	}
	if keys.All {
		b = append(b, allKeys+","...)
	}
	return string(b)
}

func decode(value string) (keys op.StrictKeys) {
	fields := strings.Split(value, ",")
	for _, field := range fields[:len(fields)-1] {
		if p, err := hex.DecodeString(field); err == nil {
			keys.Prefixes = append(keys.Prefixes, string(p))
		}
		keys.All = keys.All || field == allKeys
	}
	return keys
}
