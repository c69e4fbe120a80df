package merkle

import (
	"errors"

	"kvstore/cluster/ring"
)

// Copies that all lack data fill each other, because together they have all that is left. After a restore that
// is wrong for nodes that were started empty: their data is in the backup, and its keys would read as missing.
var errUnrestored = errors.New("all replicas were started empty after a restore")

// Unrestored returns the number of partitions that wait for a restored replica, or for Repair with forget.
func (k *Keeper) Unrestored() (n int) {
	if !k.isUnrestored() {
		return 0
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for i := range k.parts {
		if p := &k.parts[i]; p.filling && p.unrestored {
			n++
		}
	}
	return n
}

// awaitsRestore reports whether a fill has to end with errUnrestored, and notes that.
func (k *Keeper) awaitsRestore(n ring.Partition, o *sources) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	p := &k.parts[n]
	p.unrestored = o.whole() == 0 && k.isUnrestored() && !p.mayBeginEmpty
	return p.unrestored
}

func (k *Keeper) isUnrestored() bool { return k.o.IsUnrestored != nil && k.o.IsUnrestored() }
