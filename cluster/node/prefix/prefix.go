// Package prefix makes the strict prefixes of each member hold for the whole cluster.
//
// A registry has one entry for each node with prefixes: its setting, which only that node writes. The
// prefixes of all members are in force. So a prefix begins when the first node starts with it, and ends
// when the last one has started without it or has left the ring. Neither needs a majority.
//
// Nodes exchange the registry before requests use their connection, and keep it on disk. So a prefix holds
// at a node that joins or restarts, even while all nodes with the setting are down.
//
// All methods may be called concurrently.
package prefix

import (
	"encoding/hex"
	"slices"
	"strconv"
	"strings"
	"sync"

	"kvstore/cluster/node/registry"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
)

// Set is one node's view of the prefixes.
type Set struct {
	*registry.Registry
	o     registry.Options
	own   op.Prefixes
	apply func(op.Prefixes)

	mu      sync.Mutex
	inForce op.Prefixes // guarded by mu
	ring    *ring.Ring  // guarded by mu: from which inForce derives
	digest  uint64      // guarded by mu: of the entries from which it derives
}

// Open returns the Set of a node whose setting is own. It calls apply whenever other prefixes come into
// force, the first time before it returns. o and saved are those of registry.Open.
func Open(o registry.Options, saved []byte, own op.Prefixes, apply func(op.Prefixes)) (*Set, error) {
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
	s.Assert(nameOf(s.o.Self), encode(s.own))
	s.derive()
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
	all, values := slices.Clone(s.own), s.Values()
	var others []string // the members that have more than this node
	for i := 0; r != nil && i < len(r.Members); i++ {
		m := &r.Members[i]
		more := slices.DeleteFunc(decode(values[nameOf(m.ID)]), func(p string) bool { return slices.Contains(s.own, p) })
		if m.ID != s.o.Self && len(more) > 0 {
			all, others = append(all, more...), append(others, m.Name)
		}
	}
	slices.Sort(all)
	if all = slices.Compact(all); slices.Equal(all, s.inForce) {
		return
	}
	s.inForce = all
	if s.apply(all); len(others) > 0 {
		s.o.Logger.Warn().Strs("prefixes", all).Strs("nodes", others).
			Msg("replication.strict_prefixes lacks prefixes of other nodes; they hold here too")
	} else {
		s.o.Logger.Info().Strs("prefixes", all).Msg("strict prefixes in force")
	}
}

func nameOf(id ring.NodeID) string { return strconv.FormatUint(uint64(id), 16) }

// encode returns the value of an entry: each prefix in hexadecimal, with a comma after it.
func encode(ps op.Prefixes) string {
	var b []byte
	for _, p := range ps {
		b = append(hex.AppendEncode(b, []byte(p)), ',')
	}
	return string(b)
}

func decode(value string) (ps op.Prefixes) {
	fields := strings.Split(value, ",")
	for _, field := range fields[:len(fields)-1] {
		if p, err := hex.DecodeString(field); err == nil {
			ps = append(ps, string(p))
		}
	}
	return ps
}
