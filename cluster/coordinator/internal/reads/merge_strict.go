package reads

import (
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/replica"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock"
)

// mergeStrict is merge where either side is strict. A leader's object obeys the promise. That of a repair
// or a hint is stored in any case, but may not count. flushed says that s.Other has lost siblings.
func (t *mergeTask) mergeStrict(s *replica.Scratch, flushed bool) ([]byte, error) {
	r, held, sent := t.c.node.Options.Replica, &s.Object, &s.Other
	if sent.Term == 0 {
		t.overrule(s)
		return nil, nil
	}
	if t.decided {
		return r.MergeStrict(s, t.key, replica.MergeRule{}, nil)
	}
	err := t.obey(sent.Term)
	wouldReturn := r.Forgotten(t.key, sent) && sent.Follows(held) && !r.Gone(t.key, sent)
	if err == nil && wouldReturn {
		err = message.ErrExpired
	}
	if err != nil && t.flags&wire.Repair == 0 {
		return nil, err
	}
	if err != nil || t.uncounted {
		t.uncounted, s.InOrder = true, false
	}
	if flushed {
		return r.MergeStrict(s, t.key, replica.MergeRule{}, nil)
	}
	return r.MergeStrict(s, t.key, replica.MergeRule{}, t.object)
}

// obey checks a leader's term against the promise, and notes whether this node's answer counts. The
// partner of a replica counts only together with that one, and so needs no role.
func (t *mergeTask) obey(of vclock.Term) error {
	v := t.c.node.View()
	p := v.Ring.PartitionOf(t.key.Token)
	state := t.c.node.Options.Terms.At(p)
	abstains := v.Local[p] >= 0 && state.Role() < term.Accepts
	mayHaveEntered := v.Local[p] < 0 && t.epoch > v.Epoch
	if abstains || mayHaveEntered {
		t.uncounted = true
	}
	return state.Obey(of)
}

// overrule drops an object of the default mode, because the key is strict. Its writer gets the record.
func (t *mergeTask) overrule(s *replica.Scratch) {
	if s.Other.Empty() {
		return
	}
	if t.stale = t.flags&(wire.Repair|wire.Covering) != wire.Repair; t.stale {
		t.enc = append(t.enc[:0], message.Record(s)...)
	}
	if !s.Object.Context.CoversAll(&s.Other.Context) && t.c.node.Metrics.StrictOverruled.Add(1)%1024 == 1 {
		t.c.node.Options.Logger.Warn().Bytes("key", t.key.Name).Msg("a write of the default mode is dropped, because its node did not know that the key is strict")
	}
}
