package txn

// Only registers need this file; cluster/DESIGN.md lists the others.

// holdCollections makes later writes of the strict collections that the branch has stored wait for its end, because
// replicas need their parts in order. The caller holds the locks. A claim, a queue or an entry has that effect anyway.
func (b *branch) holdCollections() {
	if b.claim != nil || b.state == voted {
		return
	}
	for _, k := range b.keys {
		sendsPart := k.wrote() && k.s.Object.Paged() && k.p.sendsEffects()
		k.holds = k.strict && sendsPart && b.c.writes.Hold(k.key.Token)
	}
}

// releaseCollections ends holdCollections. The caller holds no lock.
func (b *branch) releaseCollections() {
	for _, k := range b.keys {
		if k.holds {
			k.holds = false
			b.c.writes.Release(k.key.Token)
		}
	}
}
