package logged

import (
	"slices"

	"kvstore/cluster/coordinator/inflight"
	"kvstore/cluster/coordinator/internal/replicate"
	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/storage/recycle"
	"kvstore/storage/vary"
)

// errHeldUp says that a command of a burst would have to wait.
var errHeldUp = op.Internal("the command cannot run at once")

// maxEntryCommands bounds the commands of one entry, and so the time for which a burst keeps the lock of a key.
const maxEntryCommands = 32

// usualOverhead is enough for what most records have beside their value.
const usualOverhead = 128

// usualReply is enough for most replies. A longer one that does not fit its buffer costs an allocation.
const usualReply = 16 << 10

// entry is the commands of a burst that have run since it last proposed. It has the locks of their keys. The commands on one
// key run on one working copy, whose last version is their effect. Each keeps its reply and its events.
type entry struct {
	cmd    replicate.Command
	call   op.Run
	runner replicate.Runner
	copies []*workingCopy // all but the last one have an effect; the elements behind the length are reused
	events []events       // in the order of the commands
}

// workingCopy is a key with the effects of the commands so far.
type workingCopy struct {
	key       replica.Key
	hasEffect bool
	hasEvents bool
	record    []byte
	values    replicate.Values
	s         replica.Scratch
}

// events is what a command has to report.
type events struct {
	of      *workingCopy
	names   []string
	expired bool // see nodestate.Change
}

// runEntry runs the first of some commands, and proposes their effects as one entry. It returns their number. isHeldUp says
// that the next one would have to wait.
func (b *burst) runEntry(r *op.Request, commands []op.Plain, tokens []ring.Token) (n int, isHeldUp bool) {
	defer b.group.Unlock()
	bytes := len(b.out)
	n, isSpoilt, err := b.runCommands(r, commands[:min(len(commands), maxEntryCommands)], tokens)
	for isHeldUp = err != nil; isSpoilt; {
		b.out = b.out[:bytes]
		n, isSpoilt, _ = b.runCommands(r, commands[:n], tokens)
	}
	if n == 0 || b.propose(r) != nil {
		b.out = b.out[:bytes]
		return 0, true
	}
	return n, isHeldUp
}

// runCommands begins an entry, runs commands until it is full, and returns how many have succeeded. isSpoilt says that the
// one which has failed may have changed the working copy of earlier ones.
func (b *burst) runCommands(r *op.Request, commands []op.Plain, tokens []ring.Token) (n int, isSpoilt bool, _ error) {
	b.dropCopies()
	for i := range commands {
		c := &commands[i]
		k := b.copyOf(replica.Key{Token: tokens[i], DB: r.DB, Name: c.Key})
		if k == nil {
			return i, false, nil // the next entry begins without a lock, so it may wait for this one
		}
		hadEffect, isLast := k.hasEffect, !slices.Contains(tokens[i+1:len(commands)], tokens[i])
		b.cmd.Op, b.cmd.Args, b.cmd.Proto = c.Op, c.Args, r.Proto
		if err := b.runAndReply(k, isLast); err != nil {
			k.hasEffect = false
			return i, hadEffect, err
		}
		c.End, c.Found, c.Examined = len(b.out), b.call.Exists, len(b.call.Value)
		open := k.s.Opened()
		if b.bytes > maxBurstBytes || open != nil && open.IsFilling() || vary.Batch.IsSkipped() {
			return i + 1, false, nil
		}
	}
	return len(commands), false, nil
}

// runAndReply is runOn that appends the reply to out. The command writes it in place if out is likely to have the room.
func (b *burst) runAndReply(k *workingCopy, isLast bool) error {
	own, room := b.call.Out, b.out[len(b.out):]
	if cap(room) >= usualReply {
		b.call.Out = room
		defer func() { b.call.Out = own }()
	}
	if err := b.runOn(k, isLast); err != nil {
		return err
	}
	if reply := b.call.Out; len(reply) > 0 && cap(room) > 0 && &reply[0] == &room[:1][0] {
		b.out = b.out[:len(b.out)+len(reply)]
	} else {
		b.out = append(b.out, reply...)
	}
	return nil
}

// copyOf returns the working copy of a key, or nil if it cannot get the lock.
func (b *burst) copyOf(key replica.Key) (k *workingCopy) {
	for _, k = range b.copies {
		if k.key.Token == key.Token && k.key.DB == key.DB && string(k.key.Name) == string(key.Name) {
			return k
		}
	}
	if !b.group.TryLock(key.Token) {
		return nil
	}
	if k == nil || k.hasEffect {
		k = inflight.AppendReused(&b.copies)
	}
	k.key, k.hasEffect, k.hasEvents = key, false, false
	return k
}

// runOn runs b.cmd on its working copy, which it loads unless that has an effect. A command that replaces a string first
// tries to do without its value.
func (b *burst) runOn(k *workingCopy, isLast bool) error {
	if k.hasEffect {
		return b.runCommand(k, isLast)
	}
	if !b.mayUse(k.key) {
		return errHeldUp
	}
	for whole := !b.cmd.Op.Write || !b.cmd.Op.MayReplace(b.cmd.Args); ; whole = true {
		if ready, err := b.group.LoadFor(&k.s, k.key, false, whole); !ready || err != nil {
			return errHeldUp
		}
		b.bytes += len(k.s.Stored())
		if err := b.runCommand(k, isLast); err != vclock.ErrOutline || whole {
			return err
		}
	}
}

// mayUse reports whether a locked key is still one of the burst's log, and no journal holds it.
func (b *burst) mayUse(k replica.Key) bool {
	r := b.to.View.Ring
	if r.Q != b.c.node.View().Ring.Q {
		return false
	}
	return r.Q == 1 || r.PartitionOf(k.Token) == b.to.Partition && b.c.writes.JournalAdmits(&b.to, k)
}

// runCommand leaves the reply in b.call, and gives the working copy the effect. isLast says that no later command has its key.
func (b *burst) runCommand(k *workingCopy, isLast bool) error {
	if b.c.node.CheckProtocol(b.cmd.Op) != nil || replicate.IsCostly(&k.s, b.cmd.Op, b.cmd.Args) {
		return errHeldUp
	}
	if b.to.Key = k.key; b.step != nil {
		defer b.step.EndTiming(b.step.StartTiming(&k.s.Object, len(k.s.Stored())))
	}
	inherited, err := b.runner.RunStrict(&k.s, &k.s.Object, false)
	if err == nil && b.call.Does() != op.NoEffect {
		err = b.takeEffect(k, inherited, isLast)
	}
	b.bytes += len(b.call.Out)
	return err
}

// takeEffect adds the effect of the command that has just run to its working copy.
func (b *burst) takeEffect(k *workingCopy, inherited int64, isLast bool) error {
	c, isFirst := &b.call, !k.hasEffect
	if isFirst && b.c.writes.IsHeld(k.key.Token) {
		return errHeldUp
	}
	encodesNow := isLast && !k.s.Object.Collection.Used
	if !encodesNow { // the next run uses the memory of the value again
		k.values.Keep(c)
	}
	if err := b.runner.MakeVersion(&k.s.Object, inherited); err != nil {
		return err
	}
	if k.hasEffect, k.record = true, k.record[:0]; encodesNow && !k.s.Object.Collection.Used {
		k.encode()
	}
	if c.Notifies != 0 {
		b.noteEvents(k, isFirst)
	}
	return nil
}

// encode sets record, for an object that is no collection.
func (k *workingCopy) encode() {
	size := usualOverhead
	for i := range k.s.Object.Siblings {
		size += len(k.s.Object.Siblings[i].Value)
	}
	k.record = k.s.Object.Append(recycle.Grow(k.record[:0], size))
}

// noteEvents follows a command with an effect.
func (b *burst) noteEvents(k *workingCopy, isFirst bool) {
	c, e := &b.call, events{of: k}
	if !c.IsImplied() {
		e.names = c.AllEvents()
	}
	if isFirst && c.Notifies&op.EventExpired != 0 {
		e.expired = b.c.node.Options.Replica.OwesExpiry(&k.s, k.key, c.Now)
	}
	if len(e.names) > 0 || e.expired {
		k.hasEvents, b.events = true, append(b.events, e)
	}
}

// propose makes an entry of the working copies that have an effect, if there are any.
func (b *burst) propose(by *op.Request) (err error) {
	for _, k := range b.copies {
		write := k.record
		switch o := &k.s.Object; {
		case !k.hasEffect:
			continue
		case o.Collection.Used:
			if write, err = b.c.node.Options.Replica.EncodeLogged(&k.s, k.key, o); err != nil {
				return err
			}
		case len(write) == 0:
			k.encode()
			write = k.record
		}
		k.s.Reported = true
		b.group.Stage(&k.s, k.key, write)
	}
	if err = b.group.Store(); err == nil {
		b.beginChanges(by)
	}
	return err
}

// beginChanges queues the reports of an entry, which leave with its commit. It asks only now whether all changes are wanted,
// because a client that has begun to wait since the run may have read its key before the entry.
func (b *burst) beginChanges(by *op.Request) {
	node := b.c.node
	if node.Notifies()&op.EventChange != 0 {
		for _, k := range b.copies {
			if k.hasEffect && !k.hasEvents {
				b.events = append(b.events, events{of: k})
			}
		}
	}
	for _, e := range b.events {
		change := node.BeginChange(e.of.key, nodestate.Writer{Node: node.Options.Self, Client: by.Client})
		change.Events, change.Expired = e.names, e.expired
		b.changes = append(b.changes, change)
	}
}

// dropCopies empties the entry, and lets go of large buffers.
func (e *entry) dropCopies() {
	for _, k := range e.copies {
		if k.s.Oversized() { // there are few bursts, so each may keep the buffers for usual records
			k.s.Recycle()
		}
		k.values.Recycle()
		k.key.Name, k.record = nil, recycle.Release(k.record)
	}
	e.copies, e.events = e.copies[:0], e.events[:0]
}
