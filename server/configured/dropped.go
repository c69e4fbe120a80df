package configured

import (
	"context"
	"slices"

	"kvstore/server/acl"
)

// decideDropped deals with a user that this node no longer configures. If no voter does, it notes that in the user's
// memo. It reports false if it has to be repeated.
func (r *round) decideDropped(name string) bool {
	last := majorityOf(r.before[name])
	c := r.count(name, last.Value)
	switch {
	case c.holders == 0 && !last.mayBeKeptBy(r.Silent):
		version := r.o.versionOfUser(name)
		if version > r.readAt.UnixNano() { // a command is later than the edit
			version = 0
		}
		if last.hasValue() { // otherwise another node has noted it, and the user may be a new one
			r.store(name, last.dropped(version))
		}
		r.o.Settings.ForgetEdit(name)
	case r.Silent > 0:
		return false
	case c.holders == c.agreed:
		last.Holders = c.holders
		r.store(name, last)
	}
	return true
}

// mayBeKeptBy reports whether some silent voters could outvote those that have dropped a user, of which this node is one.
func (t majority) mayBeKeptBy(silent int) bool {
	return t.Holders > 1 && 2*silent >= max(t.MostHolders, t.Holders)
}

// deleteDropped deletes the users that all configurations have dropped, and no command has changed since. Its next
// call repeats a deletion that fails.
func (k *Keeper) deleteDropped(ctx context.Context) {
	k.mu.Lock()
	defer k.mu.Unlock()
	digests := [2]uint64{k.o.Registry.Digest(), k.o.Settings.Digest()}
	if digests == k.swept {
		return
	}
	if len(k.droppedUsers()) == 0 {
		k.swept = digests
		return
	}
	if k.o.Registry.Refresh() != nil { // this node may have missed a command that keeps a user
		return
	}
	if names := k.droppedUsers(); len(names) > 0 {
		if deleted, err := k.o.Users.Delete(ctx, names); err == nil && deleted > 0 {
			k.o.Logger.Info().Strs("users", names).Msg("deleted the users that no configuration has any more")
		}
	}
}

func (k *Keeper) droppedUsers() []string {
	return slices.DeleteFunc(slices.Clone(k.o.Users.Names()), func(name string) bool {
		dropped := majorityOf(k.o.Settings.Memo(userPrefix + name)).Dropped
		return name == acl.Default || dropped == 0 || dropped != k.o.versionOfUser(name)
	})
}
