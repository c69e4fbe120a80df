package node

import (
	"errors"
	"net/netip"
	"slices"

	"kvstore/cluster/backup/flushed"
	"kvstore/cluster/gossip"
	"kvstore/cluster/node/registry"
	"kvstore/cluster/node/settings"
	"kvstore/storage"
	"kvstore/storage/key"
)

// openEngine opens the engine. If the node has only run alone and stores nothing, and is now meant to be with others,
// the directory first becomes that of a new node.
func (n *Node) openEngine() (*storage.DB, error) {
	db, err := n.openOrSalvage()
	if err != nil || !n.isAloneAgainstItsOptions() || !n.storesNothing(db) {
		return db, err
	}
	if err := errors.Join(n.dir.ForgetCluster(), db.Close()); err != nil {
		return nil, err
	}
	if err := n.discard(); err != nil {
		return nil, err
	}
	n.log.Info().Msg("the node has run alone and stores nothing, so it follows cluster.join as a new node")
	return storage.Open(n.o.Dir, n.o.Storage)
}

// isAloneAgainstItsOptions reports whether the stored ring has never had another member, while Options.Join names one.
func (n *Node) isAloneAgainstItsOptions() bool {
	r, err := n.dir.Ring()
	if err != nil || r == nil || len(r.Members)+len(r.Gone) > 1 {
		return false
	}
	return slices.ContainsFunc(n.o.Join, func(seed string) bool {
		foundsWithOthers := n.o.InitialSize > 1 || n.o.InitialSize == 0 && len(n.o.Join) > 1
		return foundsWithOthers || n.namesAnother(seed, r.Members[0].Gossip)
	})
}

// namesAnother reports whether a seed has addresses, of which none is this node's, now or in its ring.
func (n *Node) namesAnother(seed, inRing string) bool {
	lookup := func(name string) []netip.AddrPort {
		addrs, _ := gossip.LookupSeed(n.work.Context(), name, n.o.Lookup) // without an address it names nobody
		return addrs
	}
	own := slices.Concat(lookup(n.o.AnnounceGossip), lookup(inRing))
	addrs := lookup(seed)
	return len(addrs) > 0 && !slices.ContainsFunc(addrs, func(addr netip.AddrPort) bool {
		return slices.ContainsFunc(own, func(at netip.AddrPort) bool { return gossip.MeansSelf(addr, at) })
	})
}

// storesNothing reports whether the directory surely has no key, user, function, override or checkpoint of a flush.
func (n *Node) storesNothing(db *storage.DB) bool {
	if !isEmptyRegistry(n.dir.Users()) || !isEmptyRegistry(n.dir.Functions()) || flushed.MayExist(n.dir.FS, n.dir.Path) {
		return false
	}
	saved, err := n.dir.Settings()
	if err != nil {
		return false
	}
	if s, err := settings.Open(registry.Options{}, saved, nil); err != nil || len(s.Overrides()) > 0 {
		return false
	}
	keys, err := db.NewIter(storage.IterOptions{Upper: []byte{key.FirstSpace}})
	if err != nil {
		return false
	}
	defer keys.Close()
	return !keys.First() && keys.Err() == nil
}

func isEmptyRegistry(saved []byte, err error) bool {
	if err != nil {
		return false
	}
	r, err := registry.Open(registry.Options{}, saved)
	return err == nil && !r.InUse()
}
