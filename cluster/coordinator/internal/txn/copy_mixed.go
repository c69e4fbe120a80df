package txn

import (
	"context"

	"kvstore/cluster/coordinator/lineage"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/op"
)

// Beside sloppy keys, a run that is not logged may meet a key that is; see nodestate.Node.MixesKeys. A write of that key ends the
// run with message.ErrStrict, and the next run is strict. A read leaves the other keys sloppy: a probe has the log confirm the key, and the
// claim keeps it as it is.

// mixedUse is what such a run knows of a key.
type mixedUse struct {
	belongsToLog bool // only a logged run may write it
	isOfLog      bool // the log has confirmed its probe
}

// refusesWrite reports whether a step would change a key that belongs to the log.
func (k *workingCopy) refusesWrite(s *op.Step) bool {
	return k.belongsToLog && s.Op.Write && s.Op != lineage.Sign
}

// meetLog follows the load of a strict record, or of one that is pending.
func (k *workingCopy) meetLog(s *op.Step, isPending bool) error {
	switch k.belongsToLog = true; {
	case k.refusesWrite(s):
		return message.ErrStrict
	case k.isOfLog && k.isAgreed() && !isPending:
		return nil
	}
	k.read, k.loaded = false, false
	return errUnprepared
}

// isPending reports whether the store may lack an effect on the key of a run that is not logged.
func (k *workingCopy) isPending() bool {
	b := k.p.b
	return b.isMixed && !b.isLogged && b.c.node.MayBecomeStrict(b.v, k.key.Token)
}

// awaitApplied follows the probe of a key. The next load tells whether the store has got what that has seen.
func (k *workingCopy) awaitApplied() {
	if b := k.p.b; k.isOfLog && k.isPending() {
		ctx, cancel := context.WithTimeout(b.c.node.Tasks.Context(), b.timeout())
		defer cancel()
		_ = b.c.node.MixedLog(b.v, k.p.partition).CatchUp(ctx)
	}
}
