package command

import (
	"bytes"
	"encoding/binary"
	"iter"
	"slices"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
)

// A small transaction that only sets and removes named elements survives the loss of a soft primary; see
// op.Tx.Redo. Celery records each job so, and drops the job after a TIMEOUT.
//
// The run notes the state of the named elements before and after its commands. The redo of a key then
// finds one of these cases at the next soft primary:
//
//	the key has the run's event, and the state after    the effects have arrived
//	the key lacks that event, and has the state before  the commands run again, and supersede the event
//	anything else                                       another client came between; TIMEOUT

// Each key of such a transaction costs two more steps, so bulk loads go without.
const (
	maxRedoCommands = 16
	maxRedoBytes    = op.Large
)

// naming says which arguments of a command name the elements that it sets or removes. The reply and the
// effect of such a command depend on no other element. The zero naming is that of all other commands.
type naming struct {
	kind        op.Type
	first, step int
	unless      func(args [][]byte) bool // options shift the names; may be nil
}

// naming declares the naming of a command on one key.
func (f elementFamily) naming(first, step int, c *Command) *Command {
	c.names = naming{kind: f.kind, first: first, step: step}
	return c
}

// isRedoable reports whether a call has a naming.
func (c *Command) isRedoable(args [][]byte) bool {
	return c.names.step > 0 && (c.names.unless == nil || !c.names.unless(args))
}

// redoKey is a key of a transaction that can be redone.
type redoKey struct {
	db    uint8
	name  []byte
	kind  op.Type
	calls callList
	args  [3][]byte // of its redo: the calls, and the states before and after them
}

// calls iterates over the calls of a list, up to one that is unknown.
func (t *Table) calls(list callList) iter.Seq2[*Command, [][]byte] {
	return func(yield func(*Command, [][]byte) bool) {
		for len(list) > 0 {
			_, args := list.take(nil)
			if cmd := t.resolveSent(args); cmd == nil || !yield(cmd, args) {
				return
			}
		}
	}
}

// redoKeys returns the keys of a segment, or nil unless it can be redone and has several slots. A
// transaction on one slot travels to its soft primary as one write, which is several times as fast.
func (t *Table) redoKeys(watches, list callList) (keys []*redoKey) {
	if len(watches) > 0 || len(list) > maxRedoBytes {
		return nil
	}
	several := false
	for n := 0; len(list) > 0; n++ {
		db, args := list.take(nil)
		cmd := t.resolveSent(args)
		if n == maxRedoCommands || cmd == nil || !cmd.isRedoable(args) {
			return nil
		}
		i := slices.IndexFunc(keys, func(k *redoKey) bool { return k.db == db && bytes.Equal(k.name, args[1]) })
		if i < 0 {
			i, keys = len(keys), append(keys, &redoKey{db: db, name: args[1], kind: cmd.names.kind})
		}
		if keys[i].kind != cmd.names.kind {
			return nil
		}
		keys[i].calls = keys[i].calls.add(db, args...)
		several = several || ring.SlotOf(args[1]) != ring.SlotOf(keys[0].name)
	}
	if !several {
		return nil
	}
	return keys
}

// IsRedoable reports whether the transaction survives the loss of a soft primary, provided that it runs
// at the client's node and in sloppy mode.
func (m *Multi) IsRedoable() bool {
	return !slices.ContainsFunc(m.queued, func(q queuedCommand) bool { return q.size > 0 && q.cmd.names.step == 0 }) &&
		m.table.redoKeys(m.watches, m.inner) != nil
}

// The places of the states among the arguments of a redo.
const (
	stateBefore = 1
	stateAfter  = 2
)

// addStates adds the steps that note one of the states of each key to the batch. No command waits for them.
func (t *Tx) addStates(keys []*redoKey, state int) {
	t.needs = op.RealReply
	for _, k := range keys {
		t.session.DB, k.args[0] = k.db, k.calls
		t.addStep(t.env.Table.elementState, k.name, k.args[:1])
		t.steps[len(t.steps)-1].Later = &k.args[state]
		t.batch = append(t.batch, batched{steps: 1})
	}
}

// addRedos gives each key its redo.
func (t *Tx) addRedos(keys []*redoKey) {
	for _, k := range keys {
		t.run.Redo(op.Step{Op: t.env.Table.elementRedo, DB: k.db, Proto: 2, Key: k.name, Args: k.args[:]})
	}
}

// The state of a key is a digest of the named elements, and the key's last event:
//
//	digest 8 | incarnation 8 | time 8
const (
	stateDigest = 8
	stateSize   = stateDigest + 16
)

// addRedoOps adds the two operations. Their first argument is the calls on their key.
func (t *Table) addRedoOps() {
	t.elementState = &op.Op{Name: "elements-state", Elements: true, Run: func(c *op.Call) { c.Out = t.appendState(c.Out, c) }}
	t.elementRedo = &op.Op{Name: "elements-redo", Write: true, Elements: true, Run: t.redo}
	t.addOp(t.elementState)
	t.addOp(t.elementRedo)
}

// appendState appends the state of the key, or nothing if it is strict or has another type.
func (t *Table) appendState(dst []byte, c *op.Call) []byte {
	if len(c.Args) == 0 || c.Strict() {
		return dst
	}
	var digest uint64
	for cmd, args := range t.calls(c.Args[0]) {
		if !cmd.isRedoable(args) || c.Exists && c.Type() != cmd.names.kind {
			return dst
		}
		col := c.Collection(cmd.names.kind)
		for i := cmd.names.first; i < len(args); i += cmd.names.step {
			digest = digest*0x9e3779b97f4a7c15 + col.Version(args[i])
		}
	}
	var last vclock.Dot
	if s := c.Object.Newest(); s != nil {
		last = s.Dot
	}
	return vclock.AppendDot(binary.BigEndian.AppendUint64(dst, digest), last)
}

// redo is the redo of a key. Its arguments are the calls, and the states before and after them.
func (t *Table) redo(c *op.Call) {
	now := t.appendState(nil, c)
	if len(c.Args) != 3 || len(now) != stateSize || len(c.Args[1]) != stateSize || len(c.Args[2]) != stateSize {
		return
	}
	calls, before, after := c.Args[0], c.Args[stateBefore], c.Args[stateAfter]
	switch event := vclock.DecodeDot(after[stateDigest:]); {
	case bytes.Equal(before, after) || c.Object.Context.Covers(event):
		if !bytes.Equal(now[:stateDigest], after[:stateDigest]) {
			return
		}
	case bytes.Equal(now[:stateDigest], before[:stateDigest]):
		for cmd, args := range t.calls(calls) {
			c.Collection(cmd.names.kind).Supersede(event)
			c.Args = args
			cmd.Op.Run(c)
			c.Out = c.Out[:0]
		}
	default:
		return
	}
	replyInt(c, 1)
}
