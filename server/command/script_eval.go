package command

import (
	"bytes"
	"errors"

	"github.com/tidwall/redcon"

	"kvstore/resp"
	"kvstore/server/acl"
	"kvstore/server/lua"
	"kvstore/storage/budget"
	"kvstore/storage/vary"
)

const (
	// maxInlineWork is the number of steps that the scripts of one transaction may compute on an
	// event loop. They take under a millisecond.
	maxInlineWork = 100_000
	// scriptWork counts for each script, because a run does not report its last steps.
	scriptWork = 2000
	// compileWork is the cost of compiling a byte.
	compileWork = maxInlineWork/lua.LongText + 1
)

// find returns the script of a call. It replies itself if there is none.
func (by scriptSource) find(c *Ctx) *lua.Script {
	switch by {
	case byText:
		return scriptByText(c)
	case byDigest:
		return scriptByDigest(c)
	}
	return scriptByFunction(c)
}

func runEval(c *Ctx, by scriptSource, readOnly bool) {
	switch keys, ok := resp.ParseInt64(c.Args[2]); {
	case by == byFunction && c.Env.Scripts.Function(c.Args[1]) == nil:
		c.Error(textNoFunction)
	case by == byFunction && !ok:
		c.Error("ERR Bad number of keys provided")
	case !ok:
		c.Error(resp.ErrTextNotInteger)
	case keys > int64(len(c.Args)-3):
		c.Error("ERR Number of keys can't be greater than number of args")
	case keys < 0:
		c.Error("ERR Number of keys can't be negative")
	default:
		if err := c.Tx.script.Work(scriptWork); err != nil {
			c.Tx.script.stop(err)
		} else {
			runScript(c, by.find(c), lua.Input{Command: c.Args, Keys: c.Args[3 : 3+keys], Args: c.Args[3+keys:], Proto: c.Session.Proto}, readOnly)
		}
	}
}

func scriptByText(c *Ctx) *lua.Script {
	text := c.Args[1]
	script := c.Env.Scripts.Cached(lua.DigestOf(text))
	if script != nil {
		return script
	}
	if err := c.Tx.script.Work(compileWork * len(text)); err != nil {
		c.Tx.script.stop(err)
		return nil
	}
	script, err := c.Env.Scripts.Compile(text)
	if err != nil {
		c.Error(err.Error())
	}
	return script
}

func scriptByDigest(c *Ctx) (script *lua.Script) {
	if d, ok := lua.ParseDigest(c.Args[1]); ok {
		if script = c.Env.Scripts.Cached(d); script == nil && c.Tx.Detach() == nil {
			script = c.Env.Scripts.Fetch(c.Tx.Context(), d)
		}
	}
	if script == nil {
		c.Error("NOSCRIPT No matching script. Please use EVAL.")
	}
	return script
}

func runScript(c *Ctx, script *lua.Script, in lua.Input, readOnly bool) {
	switch {
	case script == nil:
	case script.NoCluster && c.redirects():
		c.Error("ERR Can not run script on cluster, 'no-cluster' flag is set.")
	case readOnly && script.Shebang && !script.NoWrites:
		c.Error("ERR Can not execute a script with write flag using *_ro command.")
	default:
		var err error
		c.Tx.script.running, c.Tx.script.readOnly = true, readOnly || script.NoWrites
		if c.Out, err = c.Env.Scripts.Run(c.Out, script, in, &c.Tx.script); err != nil {
			c.Tx.script.stop(err)
		}
		c.Tx.script.running = false
	}
}

// scriptHost is a Tx as its scripts see it. It implements lua.Host.
type scriptHost struct {
	*Tx
	running  bool
	readOnly bool
	wrote    bool // known only while a cache is bounded
	work     int
	reading  int // see lua.Engine.AwaitReading
	// calls has the calls so far if the client's node has monitors; see noteCall.
	calls     callList
	monitored bool
	// stopped is why a script did not reach its end. It replaces the reply of the whole
	// transaction, because the commands of an EXEC around the script are discarded too.
	stopped lua.Failure
}

// stop discards the transaction. A lack of memory depends on what the script has read, so that has to be confirmed.
func (h *scriptHost) stop(err error) {
	switch h.Discard(); {
	case errors.Is(err, budget.ErrShort), errors.Is(err, budget.ErrTooLarge):
		h.refusal = err
	case err != lua.ErrMemory:
		h.run.Abort()
	}
	if h.stopped, _ = err.(lua.Failure); h.stopped == "" {
		// After any other error of the host, the run is void and has no reply.
		h.stopped = "ERR Script stopped because the node shuts down; none of its writes were stored"
	}
}

// Work implements lua.Host.
func (h *scriptHost) Work(steps int) error {
	if h.stopped != "" {
		return h.stopped
	}
	if h.work += min(steps, maxInlineWork); h.work < vary.ScriptWork.Or(maxInlineWork) {
		return nil
	}
	if err := h.Detach(); err != nil {
		return err
	}
	return h.Context().Err()
}

// Call implements lua.Host.
func (h *scriptHost) Call(out []byte, proto uint8, args [][]byte, ignored bool) ([]byte, error) {
	cmd, refusal := h.resolve(args)
	if refusal != "" {
		return h.refuse(out, cmd, redcon.AppendError(nil, refusal)), nil
	}
	if cmd, out = h.env.Table.Resolve(out, args); cmd == nil {
		return out, nil
	}
	if verdict := h.env.guard(&h.session, h, cmd, args); verdict.Voids {
		return out, lua.Failure(bytes.TrimSpace(verdict.Refusal[1:]))
	} else if verdict.Refusal != nil {
		return h.refuse(out, cmd, verdict.Refusal), nil
	}
	if h.monitored {
		h.noteCall(args)
	}
	h.session.Proto, h.needs = proto, cmd.needs(ignored)
	before, stats := len(out), &h.env.Stats.Commands[cmd.index]
	sample := h.sampler.Begin(stats)
	out, err := h.Run(out, cmd, args)
	if err == nil {
		h.count(cmd, out[before:])
		sample.End(stats)
	}
	return out, err
}

// refuse appends the error of a call that does not run. cmd may be nil.
func (h *scriptHost) refuse(out []byte, cmd *Command, reply []byte) []byte {
	if cmd != nil {
		h.env.Stats.Commands[cmd.index].Rejected.Add(1)
	}
	return append(out, reply...)
}

// resolve returns the command that args name, or nil, and the error if the script may not run it.
func (h *scriptHost) resolve(args [][]byte) (cmd *Command, refusal string) {
	if cmd = h.env.Table.Lookup(args[0]); cmd != nil && len(cmd.Sub) > 0 && len(args) > 1 {
		cmd = cmd.Subcommand(args[1])
	}
	switch {
	case cmd == nil || cmd.disabled:
		refusal = "ERR Unknown Redis command called from script"
	case !cmd.CheckArity(len(args)):
		refusal = "ERR Wrong number of args calling Redis command from script"
	case cmd.Flags&NoScript != 0:
		refusal = "ERR This Redis command is not allowed from script"
	case h.readOnly && (cmd.Writes() || cmd.Messaging == Publishes):
		refusal = "ERR Write commands are not allowed from read-only scripts."
	}
	return cmd, refusal
}

// Permits implements lua.Host.
func (h *scriptHost) Permits(args [][]byte) (known, permitted bool) {
	cmd, _ := h.resolve(args)
	return cmd != nil, cmd != nil && h.check(cmd, args).reason == acl.Allowed
}
