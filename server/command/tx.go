package command

import (
	"context"

	"github.com/tidwall/redcon"

	"kvstore/cluster/coordinator"
)

// Tx is one run of an Atomic command. Its effects are stored together when the command returns, and
// a run may be repeated. So the command must have no effect except through Tx.
//
// An error of any method makes the run void. The command must return at once; its reply is ignored.
// Errors of inner commands, such as WRONGTYPE, are replies like any other.
type Tx struct {
	// User describes the rights of the client. It is empty for a client that may do everything.
	User []byte

	run     coordinator.Tx
	env     *Env
	session Session
	levels  coordinator.Levels
	step    [1]coordinator.Step
}

// Detached reports whether the run has a goroutine of its own. Otherwise it holds locks on an event
// loop: it must not block, and should end within a millisecond.
func (t *Tx) Detached() bool { return t.run.Detached() }

// Detach returns an error unless the run is detached. The next run is detached then.
func (t *Tx) Detach() error { return t.run.Detach() }

// Discard drops all effects of the run. The client gets its reply.
func (t *Tx) Discard() { t.run.Discard() }

// AfterCommit has fn called on this node once the effects of this run are acknowledged. fn must not
// block, and must not use the command's arguments.
func (t *Tx) AfterCommit(fn func()) { t.run.AfterCommit(fn) }

// Context ends when the node stops.
func (t *Tx) Context() context.Context { return t.run.Context() }

// Do runs an operation of the table on a key, and appends its reply to out. If the key has another
// soft primary than this node, that takes a round trip.
func (t *Tx) Do(out []byte, op *coordinator.Op, db uint8, key []byte, args ...[]byte) ([]byte, error) {
	t.step[0] = coordinator.Step{Op: op, DB: db, Proto: t.session.Proto, Key: key, Args: args, Out: out}
	err := t.run.Do(t.step[:])
	return t.step[0].Out, err
}

// Call is Run for the command that args name.
func (t *Tx) Call(out []byte, args ...[]byte) ([]byte, error) {
	cmd, out := t.env.Table.Resolve(out, args)
	if cmd == nil {
		return out, nil
	}
	return t.Run(out, cmd, args)
}

// Run runs a command that Table.Resolve has returned for args, and appends its reply to out. It uses
// the database and the protocol of Ctx.Session. The caller checks the flag NoScript.
func (t *Tx) Run(out []byte, cmd *Command, args [][]byte) ([]byte, error) {
	switch {
	case cmd.InTx != nil:
		return t.nest(out, cmd.InTx, args)
	case cmd.Atomic != nil:
		return t.nest(out, cmd.Atomic, args)
	case cmd.Op != nil:
		return t.Do(out, cmd.Op, t.session.DB, args[cmd.FirstKey], args...)
	case cmd.Scatter != nil:
		return t.scatter(out, cmd, args)
	case cmd.Rewrite != nil, cmd.Writes() && cmd.FirstKey == 0:
		return redcon.AppendError(out, "ERR '"+cmd.FullName()+"' is not allowed inside a script"), nil
	case cmd.FirstKey == 0 && (cmd.Wait != nil || cmd.Flags&Fast == 0):
		if err := t.Detach(); err != nil {
			return out, err
		}
	}
	if cmd.Local != nil {
		return t.call(out, cmd.Local, args)
	}
	return t.call(out, func(c *Ctx) { cmd.Wait(t.Context(), c) }, args)
}

// nest runs a function that may choose another database or protocol for its own inner commands.
func (t *Tx) nest(out []byte, fn func(*Ctx), args [][]byte) ([]byte, error) {
	db, proto := t.session.DB, t.session.Proto
	out, err := t.call(out, fn, args)
	t.session.DB, t.session.Proto = db, proto
	return out, err
}

// call runs the implementation of a command.
func (t *Tx) call(out []byte, fn func(*Ctx), args [][]byte) ([]byte, error) {
	c := &Ctx{Session: &t.session, Env: t.env, Args: args, Levels: t.levels, Out: out, Tx: t}
	if fn(c); c.Err != nil {
		c.Out = AppendError(out, c.Err)
	}
	return c.Out, t.run.Do(nil)
}

// scatter runs the operation of a Scatter command for each of its keys.
func (t *Tx) scatter(out []byte, cmd *Command, args [][]byte) ([]byte, error) {
	n, _, _ := cmd.Keys(args)
	steps := make([]coordinator.Step, n)
	for i := range steps {
		key, part := cmd.Scatter.Part(cmd, args, i)
		steps[i] = coordinator.Step{Op: cmd.Scatter.Op, DB: t.session.DB, Proto: t.session.Proto, Key: key, Args: part}
	}
	if err := t.run.Do(steps); err != nil {
		return out, err
	}
	g := cmd.Scatter.Begin(out, n)
	for i := range steps {
		g.addReply(steps[i].Out)
	}
	return g.End(), nil
}
