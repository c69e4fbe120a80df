package command

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/tidwall/redcon"

	"kvstore/resp"
	"kvstore/server/lua"
	"kvstore/server/rdb"
)

// functionCommands returns FUNCTION and the commands that call functions.
func functionCommands() []*Command {
	f := elementFamily{group: GroupScripting, category: CatScripting, complexity: "O(N) in the size of the libraries"}
	sub := func(synopsis string, flags Flags, run func(context.Context, *Ctx), summary string) *Command {
		c := f.declare(synopsis, "7.0.0", flags|NoScript, summary)
		if c.Wait = run; c.Arity < 0 { // the container counts too
			c.Arity--
		} else {
			c.Arity++
		}
		if c.Writes() {
			c.Tips = []string{"request_policy:all_shards", "response_policy:all_succeeded"}
		}
		return c
	}
	kill := sub("kill", AllowBusy, runFunctionKill, "Stops the long-running functions of all nodes and discards their writes.")
	kill.Tips = []string{"request_policy:all_shards", "response_policy:one_succeeded"}
	all := []*Command{
		evalCommand("fcall", "function", 0, byFunction, "Runs a function atomically."),
		evalCommand("fcall_ro", "function", ReadOnly, byFunction, "Runs a function that has the flag `no-writes`."),
	}
	for _, c := range all {
		c.Since = "7.0.0"
	}
	return append(all, &Command{
		Name: "function", Arity: -2, Since: "7.0.0", Group: GroupScripting, Complexity: "Depends on subcommand.",
		Summary: "Manages the libraries of functions of all nodes. Changes need a majority of the nodes.",
		Sub: []*Command{
			sub("load [REPLACE] function-code", grows, runFunctionLoad, "Stores a library on all nodes, and returns its name. All libraries together may have 4 MiB."),
			sub("delete library-name", Write, runFunctionDelete, "Removes a library from all nodes."),
			sub("flush [ASYNC|SYNC]", Write, runFunctionFlush, "Removes all libraries from all nodes."),
			sub("list [LIBRARYNAME pattern] [WITHCODE]", 0, runFunctionList, "Describes the libraries and their functions."),
			sub("dump", 0, runFunctionDump, "Returns all libraries in the format that `FUNCTION RESTORE` reads, here or in Redis."),
			sub("restore serialized-value [FLUSH|APPEND|REPLACE]", grows, runFunctionRestore, "Stores the libraries of a `FUNCTION DUMP`: all of them, or none after an error."),
			sub("stats", AllowBusy, runFunctionStats, "Counts the libraries and functions, and describes the function that has run longest on this node."),
			kill,
			{
				Name: "help", Arity: 2, Flags: Loading | Stale, Categories: CatScripting, Since: "7.0.0", Complexity: "O(1)",
				Summary: "Returns a description of the subcommands.",
				Local:   func(c *Ctx) { c.Help("FUNCTION") },
			},
		},
	})
}

// scriptByFunction returns the script that calls the function of an FCALL.
func scriptByFunction(c *Ctx) *lua.Script {
	f := c.Env.Scripts.Function(c.Args[1])
	if f == nil {
		c.Error(textNoFunction)
		return nil
	}
	if !f.Library.Compiled() {
		if err := c.Tx.script.Work(compileWork * len(f.Library.Code)); err != nil {
			c.Tx.script.stop(err)
			return nil
		}
	}
	script, err := f.Script()
	if !c.accepts(err) {
		return nil
	}
	return script
}

const textNoFunction = "ERR Function not found"

// accepts makes an error the reply, and reports whether there is none.
func (c *Ctx) accepts(err error) bool {
	if text, ok := errors.AsType[lua.Failure](err); ok {
		c.Error(printable([]byte(text)))
	} else {
		c.Err = err
	}
	return err == nil
}

func runFunctionLoad(ctx context.Context, c *Ctx) {
	options := c.Args[2 : len(c.Args)-1]
	if i := slices.IndexFunc(options, func(word []byte) bool { return !equalFold(word, "replace") }); i >= 0 {
		c.errorAbout("ERR Unknown option given: ", options[i], "")
		return
	}
	l, err := c.Env.Scripts.NewLibrary(ctx, c.Args[len(c.Args)-1])
	if err == nil {
		err = c.Env.Scripts.ChangeLibraries(ctx, func(all map[string]*lua.Library) error {
			if c.clashes(all[l.Name], l) && len(options) == 0 {
				return lua.Failure("ERR Library '" + l.Name + "' already exists")
			}
			all[l.Name] = l
			return nil
		})
	}
	if c.accepts(err) {
		c.BulkString(l.Name)
	}
}

// clashes reports whether a stored library, which may be nil, is in the way of a new one. All masters share their libraries,
// so the others have the same one already when a cluster client comes to them.
func (c *Ctx) clashes(stored, l *lua.Library) bool {
	return stored != nil && !(c.sharesSlots() && stored.Code == l.Code)
}

// changeLibraries replies OK once the change is stored.
func (c *Ctx) changeLibraries(ctx context.Context, edit func(all map[string]*lua.Library) error) {
	if c.accepts(c.Env.Scripts.ChangeLibraries(ctx, edit)) {
		c.OK()
	}
}

func runFunctionDelete(ctx context.Context, c *Ctx) {
	c.changeLibraries(ctx, func(all map[string]*lua.Library) error {
		isDone := c.sharesSlots() && c.Env.Scripts.WasDeleted(string(c.Args[2])) // at another master; see clashes
		if all[string(c.Args[2])] == nil && !isDone {
			return lua.Failure("ERR Library not found")
		}
		delete(all, string(c.Args[2]))
		return nil
	})
}

// hasAtMost replies with an error unless a subcommand of FUNCTION has at most n arguments.
func (c *Ctx) hasAtMost(n int) bool {
	if len(c.Args) > n {
		c.errorAbout("ERR unknown subcommand or wrong number of arguments for '", c.Args[1], "'. Try FUNCTION HELP.")
	}
	return len(c.Args) <= n
}

func runFunctionFlush(ctx context.Context, c *Ctx) {
	switch {
	case !c.hasAtMost(3):
	case len(c.Args) == 3 && keywordIndex(c.Args[2], "sync", "async") < 0:
		c.Error("ERR FUNCTION FLUSH only supports SYNC|ASYNC option")
	default:
		c.changeLibraries(ctx, func(all map[string]*lua.Library) error { clear(all); return nil })
	}
}

func runFunctionDump(_ context.Context, c *Ctx) {
	var codes []string
	for _, l := range c.Env.Scripts.Libraries() {
		codes = append(codes, l.Code)
	}
	c.Bulk(rdb.SealLibraries(codes))
}

func runFunctionRestore(ctx context.Context, c *Ctx) {
	const appends, replaces, flushes = 0, 1, 2
	policy := appends
	if len(c.Args) > 3 {
		policy = keywordIndex(c.Args[3], "append", "replace", "flush")
	}
	if !c.hasAtMost(4) {
		return
	}
	if policy < 0 {
		c.Error("ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.")
		return
	}
	restored, err := c.decodeLibraries(ctx, c.Args[2])
	if !c.accepts(err) {
		return
	}
	c.changeLibraries(ctx, func(all map[string]*lua.Library) error {
		if policy == flushes {
			clear(all)
		}
		for _, l := range restored {
			if c.clashes(all[l.Name], l) && policy != replaces {
				return lua.Failure("ERR Library " + l.Name + " already exists")
			}
			all[l.Name] = l
		}
		return nil
	})
}

// decodeLibraries returns the libraries of a FUNCTION DUMP.
func (c *Ctx) decodeLibraries(ctx context.Context, payload []byte) (all []*lua.Library, err error) {
	codes, err := rdb.DecodeLibraries(payload, lua.MaxLibraries)
	switch {
	case errors.Is(err, rdb.ErrChecksum):
		return nil, lua.Failure(dumpErrors[rdb.ErrChecksum])
	case errors.Is(err, rdb.ErrTooLarge):
		return nil, lua.ErrLibrariesTooLarge
	case err != nil:
		return nil, lua.Failure("ERR given type is not a function")
	}
	for _, code := range codes {
		l, err := c.Env.Scripts.NewLibrary(ctx, code)
		if err != nil {
			return nil, err
		}
		all = append(all, l)
	}
	return all, nil
}

func runFunctionList(_ context.Context, c *Ctx) {
	var pattern []byte
	withCode, filters := false, false
	for args := c.Args[2:]; len(args) > 0; args = args[1:] {
		switch {
		case !withCode && equalFold(args[0], "withcode"):
			withCode = true
		case filters || !equalFold(args[0], "libraryname"):
			c.errorAbout("ERR Unknown argument ", args[0], "")
			return
		case len(args) == 1:
			c.Error("ERR library name argument was not given")
			return
		default:
			args, filters = args[1:], true
			pattern = bytes.ToLower(args[0])
		}
	}
	shown := slices.DeleteFunc(c.Env.Scripts.Libraries(), func(l *lua.Library) bool {
		return filters && !resp.Match(pattern, bytes.ToLower([]byte(l.Name)))
	})
	c.Array(len(shown))
	for _, l := range shown {
		m := mapWriter{proto: c.Session.Proto}
		m.text("library_name", l.Name)
		m.text("engine", "LUA")
		m.under("functions")
		if m.body = appendFunctions(m.body, m.proto, l.Functions); withCode {
			m.text("library_code", l.Code)
		}
		c.Out = m.appendTo(c.Out)
	}
}

func appendFunctions(out []byte, proto uint8, functions []*lua.Function) []byte {
	out = redcon.AppendArray(out, len(functions))
	for _, f := range functions {
		out = appendPair(resp.AppendMapHeader(out, proto, 3), "name", f.Name)
		if out = redcon.AppendBulkString(out, "description"); f.Described {
			out = redcon.AppendBulkString(out, f.Description)
		} else {
			out = resp.AppendNull(out, proto)
		}
		out = appendStatusSet(redcon.AppendBulkString(out, "flags"), proto, f.Flags())
	}
	return out
}

func runFunctionStats(_ context.Context, c *Ctx) {
	c.Map(2)
	c.BulkString("running_script")
	if name, command, age := c.Env.Scripts.LongestFunction(); name == "" {
		c.Null()
	} else {
		c.Map(3)
		c.Out = appendPair(c.Out, "name", name)
		c.BulkString("command")
		c.Out = appendNumber(resp.AppendBulkArray(c.Out, command...), "duration_ms", int(age.Milliseconds()))
	}
	libraries, functions := c.Env.Scripts.Libraries(), 0
	for _, l := range libraries {
		functions += len(l.Functions)
	}
	c.BulkString("engines")
	c.Map(1)
	c.BulkString("LUA")
	c.Map(2)
	c.Out = appendNumber(appendNumber(c.Out, "libraries_count", len(libraries)), "functions_count", functions)
}

func runFunctionKill(ctx context.Context, c *Ctx) { c.replyKilled(c.Env.Scripts.KillFunctions(ctx)) }
