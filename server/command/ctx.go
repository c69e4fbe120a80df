package command

import (
	"context"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
	"kvstore/resp"
)

// Ctx is the context of one run of a Local or Wait command. The command appends its reply to Out,
// or sets Err to an error of the cluster. If Err is set, the server ignores Out and replies with
// AppendError.
type Ctx struct {
	Session *Session
	Env     *Env
	Args    [][]byte  // the whole command, including its name
	Levels  op.Levels // of this run; zero fields mean the session's levels
	Out     []byte
	Err     error
	More    op.Pages // a Wait command may set it to the rest of a long reply
	Tx      *Tx      // nil outside of transactions
	InExec  bool     // the reply of a Local command is part of that of EXEC, so it must not be empty
	Answers []Answer // of other nodes; see Spread
	// Fence blocks until the reply of a command with the trait Fences is true. Otherwise it returns another reply.
	Fence func() (failure []byte)
}

// levels returns the consistency levels of this run.
func (c *Ctx) levels() op.Levels { return c.Levels.Or(c.Session.Levels) }

// OK replies +OK.
func (c *Ctx) OK() { c.Out = redcon.AppendOK(c.Out) }

// Int replies with an integer.
func (c *Ctx) Int(n int64) { c.Out = redcon.AppendInt(c.Out, n) }

// Bool replies with 1 or 0. Redis's older commands do so in RESP3 too.
func (c *Ctx) Bool(yes bool) {
	if yes {
		c.Int(1)
	} else {
		c.Int(0)
	}
}

// Bulk replies with a binary-safe string.
func (c *Ctx) Bulk(b []byte) { c.Out = redcon.AppendBulk(c.Out, b) }

// BulkString replies with a string.
func (c *Ctx) BulkString(s string) { c.Out = redcon.AppendBulkString(c.Out, s) }

// Simple replies with a status such as +PONG.
func (c *Ctx) Simple(s string) { c.Out = redcon.AppendString(c.Out, s) }

// Null replies with a null value.
func (c *Ctx) Null() { c.Out = resp.AppendNull(c.Out, c.Session.Proto) }

// Array begins an array of n elements.
func (c *Ctx) Array(n int) { c.Out = redcon.AppendArray(c.Out, n) }

// Map begins a map of n pairs. In RESP2 it is an array of 2n elements.
func (c *Ctx) Map(n int) { c.Out = resp.AppendMapHeader(c.Out, c.Session.Proto, n) }

// Set begins a set of n elements. In RESP2 it is an array.
func (c *Ctx) Set(n int) { c.Out = resp.AppendSetHeader(c.Out, c.Session.Proto, n) }

// Error replies with an error. text begins with the error code, as in "ERR syntax error".
func (c *Ctx) Error(text string) { c.Out = redcon.AppendError(c.Out, text) }

// Lines replies with an array of status lines, like the HELP subcommands.
func (c *Ctx) Lines(lines ...string) {
	c.Array(len(lines))
	for _, l := range lines {
		c.Simple(l)
	}
}

// Do runs o on one key in database db, with the session's levels and protocol, and waits for it.
// args are the arguments of the whole command that o expects.
func (c *Ctx) Do(ctx context.Context, o *op.Op, db uint8, key []byte, args ...[]byte) (reply []byte, err error) {
	if c.Tx != nil {
		return c.Tx.Do(nil, o, db, key, args...)
	}
	r := &op.Request{Op: o, DB: db, Key: key, Args: args, Proto: c.Session.Proto, Levels: c.levels(), Client: c.Session.ID, Sender: c.Session.Sender}
	err = c.Env.Requests.Do(ctx, r)
	return r.Out, err
}
