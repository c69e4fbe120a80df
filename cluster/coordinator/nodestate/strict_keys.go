package nodestate

import "kvstore/cluster/op"

// strictKeys are the keys of which every write is strict: at this node, and for sure at all members.
type strictKeys struct{ inForce, agreed op.StrictKeys }

// SetStrictKeys takes what package prefix derives. Only one goroutine may call it at a time.
func (n *Node) SetStrictKeys(inForce, agreed op.StrictKeys) {
	if before := n.strictKeys.Load(); !agreed.IsEmpty() && (before == nil || !agreed.Equal(before.agreed)) {
		n.Options.Terms.ResignAll() // their sweeps may have missed the last writes of the default mode
	}
	if inForce.IsEmpty() {
		n.strictKeys.Store(nil)
	} else {
		n.strictKeys.Store(&strictKeys{inForce, agreed})
	}
	n.ReviewElections()
}

// HasStrictKeys reports whether IsAlwaysStrict holds for any key.
func (n *Node) HasStrictKeys() bool { return n.strictKeys.Load() != nil }

// IsAlwaysStrict reports whether every write of a key that this node runs is strict.
func (n *Node) IsAlwaysStrict(key []byte) bool {
	s := n.strictKeys.Load()
	return s != nil && s.inForce.Has(key)
}

// IsStrictEverywhere reports whether no node writes a key in the default mode. That was so before the sweep of any
// tenure that the caller gets afterwards.
func (n *Node) IsStrictEverywhere(key []byte) bool {
	s := n.strictKeys.Load()
	return s != nil && s.agreed.Has(key)
}

// HasStrictPrefixes reports whether HasStrictPrefix holds for any key.
func (n *Node) HasStrictPrefixes() bool {
	s := n.strictKeys.Load()
	return s != nil && len(s.inForce.Prefixes) > 0
}

// HasStrictPrefix reports whether a key has a strict prefix. Its reads are strict too, and a cache spares it.
func (n *Node) HasStrictPrefix(key []byte) bool {
	s := n.strictKeys.Load()
	return s != nil && s.inForce.Prefixes.Match(key)
}
