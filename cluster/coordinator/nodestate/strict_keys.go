package nodestate

import (
	"kvstore/cluster/op"
	"kvstore/config/profile"
	"kvstore/storage/key"
)

// strictKeys are the keys of which every write is strict by the settings of the members: at this node, and for sure at all.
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

// Profile returns the profile that the ring stores, or None.
func (n *Node) Profile() profile.Profile {
	if v := n.View(); v != nil {
		return v.Ring.Profile
	}
	return profile.None
}

// IsSloppy reports whether the profile keeps a database sloppy, whatever the settings and the requests say.
func (n *Node) IsSloppy(db uint8) bool { return db == key.Sloppy && n.Profile().HasSloppyDatabase() }

// HasStrictKeys reports whether IsAlwaysStrict holds for any key.
func (n *Node) HasStrictKeys() bool { return n.Profile().IsStrict() || n.strictKeys.Load() != nil }

// hasStrictDatabases reports whether IsAlwaysStrict holds for all keys outside the sloppy database.
func (n *Node) hasStrictDatabases() bool {
	s := n.strictKeys.Load()
	return n.Profile().IsStrict() || s != nil && s.inForce.All
}

// IsAlwaysStrict reports whether every write of a key that this node runs is strict.
func (n *Node) IsAlwaysStrict(db uint8, name []byte) bool {
	return !n.IsSloppy(db) && (n.hasStrictDatabases() || n.HasStrictPrefix(name))
}

// IsStrictEverywhere reports whether no node writes a key in the default mode. That was so before the sweep of any
// tenure that the caller gets afterwards. After a move, each member has to tell that it has the new ring.
func (n *Node) IsStrictEverywhere(db uint8, name []byte) bool {
	switch p, s := n.Profile(), n.strictKeys.Load(); {
	case n.IsSloppy(db):
		return false
	case p.IsStrict() && p != profile.MovedToRedis:
		return true
	default:
		return s != nil && s.agreed.Has(name)
	}
}

// BarsFallbacks reports whether a write that is not strict needs a majority of the replicas themselves, because its key is
// about to become strict. The first strict write would overrule a version that no majority has.
func (n *Node) BarsFallbacks(db uint8) bool {
	return n.Profile() == profile.MovingToRedis && db != key.Sloppy
}

// HasStrictPrefixes reports whether HasStrictPrefix holds for any key.
func (n *Node) HasStrictPrefixes() bool {
	s := n.strictKeys.Load()
	return s != nil && len(s.inForce.Prefixes) > 0
}

// HasStrictPrefix reports whether a name has a strict prefix. A cache spares such a key. Outside the sloppy database its
// reads and writes are strict.
func (n *Node) HasStrictPrefix(name []byte) bool {
	s := n.strictKeys.Load()
	return s != nil && s.inForce.Prefixes.Match(name)
}
