package logged

import (
	"kvstore/cluster/coordinator/internal/replicate"
	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/storage/vary"
)

// errHeldUp says that a command of a burst would have to wait.
var errHeldUp = op.Internal("the command cannot run at once")

// onKey is the memory for the adjacent commands of a burst on one key. They run on one working copy, and their last
// version is the effect of one entry. Each keeps its reply and its events.
type onKey struct {
	cmd    replicate.Command
	call   op.Run
	runner replicate.Runner
	s      replica.Scratch
	values replicate.Values
	record []byte

	hasEffect bool
	events    [][]string // of each command with an effect, while any events are wanted
}

// runOnKey runs the first of some requests on one key, and returns their number. isHeldUp says that the next one would
// have to wait.
func (b *burst) runOnKey(t ring.Token, requests []*op.Request) (n int, isHeldUp bool) {
	defer b.group.Unlock()
	if !b.group.TryLock(t) {
		return 0, true
	}
	b.to.Key = replica.Key{Token: t, DB: requests[0].DB, Name: requests[0].Key}
	n, err := b.runCommands(requests, !mayReplace(requests[0]))
	if err == vclock.ErrOutline {
		n, err = b.runCommands(requests, true)
	}
	for isHeldUp = err != nil; err != nil && n > 0; { // the command that has failed may have changed the working copy
		n, err = b.runCommands(requests[:n], true)
	}
	if err != nil || b.hasEffect && b.propose(requests[0]) != nil {
		return 0, true
	}
	return n, isHeldUp
}

func mayReplace(r *op.Request) bool { return r.Op.Write && r.Op.MayReplace(r.Args) }

// runCommands loads the key, and runs requests until the working copy is large enough for an entry. It returns how many
// have succeeded. Unless whole is set, the first one may get an outline.
func (b *burst) runCommands(requests []*op.Request, whole bool) (n int, _ error) {
	b.hasEffect, b.events = false, b.events[:0]
	if ready, err := b.group.LoadFor(&b.s, b.to.Key, false, whole); !ready || err != nil {
		return 0, errHeldUp
	}
	b.bytes += len(b.s.Stored())
	for i, r := range requests {
		if err := b.runCommand(r, i+1 < len(requests)); err != nil {
			return i, err
		}
		open := b.s.Opened()
		if b.bytes > maxBurstBytes || open != nil && open.IsFilling() || vary.Batch.IsSkipped() {
			return i + 1, nil
		}
	}
	return len(requests), nil
}

// runCommand runs one request on the working copy, and gives it its reply.
func (b *burst) runCommand(r *op.Request, isFollowed bool) error {
	node, c := b.c.node, &b.call
	if node.CheckProtocol(r.Op) != nil || replicate.IsCostly(&b.s, r.Op, r.Args) {
		return errHeldUp
	}
	b.cmd.Op, b.cmd.Args, b.cmd.Proto, c.Out = r.Op, r.Args, r.Proto, r.Out[:0]
	inherited, err := b.runner.RunStrict(&b.s, &b.s.Object, false)
	r.Found, r.Examined, r.More = c.Exists, len(c.Value), nil
	if err == nil && c.Does() != op.NoEffect {
		err = b.takeEffect(inherited, isFollowed)
	}
	r.Out, c.Out = c.Out, nil
	b.bytes += len(r.Out)
	return err
}

// takeEffect adds the effect of the command that has just run to the working copy.
func (b *burst) takeEffect(inherited int64, isFollowed bool) error {
	c := &b.call
	if !b.hasEffect && b.c.writes.IsHeld(b.to.Key.Token) {
		return errHeldUp
	}
	if isFollowed {
		b.values.Keep(c)
	}
	if err := b.runner.MakeVersion(&b.s.Object, inherited); err != nil {
		return err
	}
	if b.hasEffect = true; c.Notifies != 0 && !c.IsImplied() {
		b.events = append(b.events, c.AllEvents())
	}
	return nil
}

// propose makes an entry of the working copy.
func (b *burst) propose(by *op.Request) (err error) {
	local, s, key := b.c.node.Options.Replica, &b.s, b.to.Key
	var write []byte
	if s.Object.Collection.Used {
		write, err = local.Encode(s, key, &s.Object)
	} else {
		b.record = s.Object.Append(b.record[:0])
		write = b.record
	}
	if err != nil {
		return err
	}
	expired := b.call.Notifies&op.EventExpired != 0 && local.OwesExpiry(s, key, b.call.Now)
	s.Reported = true
	b.group.Stage(s, key, write)
	if err = b.group.Store(); err == nil {
		b.beginChanges(by, expired)
	}
	return err
}

// beginChanges queues the reports of an entry, which leave with its commit. It asks what is wanted only now, because a
// client that has begun to wait since the run may have read the key before the entry.
func (b *burst) beginChanges(by *op.Request, expired bool) {
	node, before := b.c.node, len(b.changes)
	begin := func(events []string, expired bool) {
		change := node.BeginChange(b.to.Key, nodestate.Writer{Node: node.Options.Self, Client: by.Client})
		change.Events, change.Expired = events, expired
		b.changes = append(b.changes, change)
	}
	if expired {
		begin(nil, true)
	}
	for _, events := range b.events {
		if len(events) > 0 {
			begin(events, false)
		}
	}
	if len(b.changes) == before && node.Notifies()&op.EventChange != 0 {
		begin(nil, false)
	}
}
