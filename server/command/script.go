package command

import (
	"context"

	"kvstore/server/lua"
)

// GroupScripting is the group of EVAL and SCRIPT.
const GroupScripting Group = "scripting"

func scriptCommands() []*Command {
	return []*Command{
		evalCommand("eval", "script", 0, byText, "Runs a Lua script atomically."),
		evalCommand("evalsha", "sha1", 0, byDigest, "Runs a cached Lua script atomically."),
		evalCommand("eval_ro", "script", ReadOnly, byText, "Runs a Lua script that may only read."),
		evalCommand("evalsha_ro", "sha1", ReadOnly, byDigest, "Runs a cached Lua script that may only read."),
		{
			Name: "script", Arity: -2, Since: "2.6.0", Group: GroupScripting, Complexity: "Depends on subcommand.",
			Summary: "Manages the cached and the running scripts of all nodes.", Sub: scriptSubcommands(),
		},
	}
}

// scriptSource says how the first argument of a command names its script; 0 for other commands.
type scriptSource uint8

const (
	byText scriptSource = iota + 1
	byDigest
	byFunction
)

func evalCommand(name, source string, flags Flags, by scriptSource, summary string) *Command {
	since, use := "2.6.0", KeyRW|KeyAccess|KeyUpdate
	if flags == ReadOnly {
		since, use = "7.0.0", KeyRO|KeyAccess
	}
	return &Command{
		Name: name, Arity: -3, Since: since, Group: GroupScripting, Summary: summary, Complexity: "That of the script.",
		Flags: flags | NoScript | Stale | SkipMonitor | NoMandatoryKeys | MovableKeys, Categories: CatScripting,
		KeySpecs: []KeySpec{{First: 2, Counted: true, Step: 1, Use: use}}, OpenKeys: true,
		Args:   []Arg{stringArg(source), integerArg("numkeys"), keyArg("key").optional().multiple(), stringArg("arg").optional().multiple()},
		Atomic: func(c *Ctx) { runEval(c, by, flags == ReadOnly) }, script: by,
	}
}

// RunsScript reports whether the command is EVAL, FCALL or one of their variants.
func (c *Command) RunsScript() bool { return c.script != 0 }

func scriptSubcommands() []*Command {
	everywhere := []string{"request_policy:all_nodes", "response_policy:all_succeeded"}
	return []*Command{
		{
			Name: "load", Arity: 3, Flags: NoScript | Stale, Categories: CatScripting, Since: "2.6.0", Tips: everywhere,
			Summary: "Caches a script on all nodes and returns its SHA-1.", Complexity: "O(N) in the length of the script",
			Args: []Arg{stringArg("script")}, Wait: runScriptLoad,
		},
		{
			Name: "exists", Arity: -3, Flags: NoScript, Categories: CatScripting, Since: "2.6.0",
			Tips:    []string{"request_policy:all_shards", "response_policy:agg_logical_and"},
			Summary: "Reports for each SHA-1 whether EVALSHA would find the script.", Complexity: "O(N) in the number of arguments",
			Args: []Arg{stringArg("sha1").multiple()}, Wait: runScriptExists,
		},
		{
			Name: "flush", Arity: -2, Flags: NoScript, Categories: CatScripting, Since: "2.6.0", Tips: everywhere,
			Summary: "Removes the cached scripts of all nodes.", Complexity: "O(N) in the number of scripts",
			History: []Change{{"6.2.0", "Added `ASYNC` and `SYNC`."}},
			Args:    []Arg{oneOf("flush-type", tokenArg("async", "ASYNC"), tokenArg("sync", "SYNC")).since("6.2.0").optional()},
			Wait:    runScriptFlush,
		},
		{
			Name: "kill", Arity: 2, Flags: NoScript | AllowBusy, Categories: CatScripting, Since: "2.6.0",
			Tips:    []string{"request_policy:all_shards", "response_policy:one_succeeded"},
			Summary: "Stops the long-running scripts and functions of all nodes and discards their writes.", Complexity: "O(1)",
			Wait: runScriptKill,
		},
		{
			Name: "help", Arity: 2, Flags: Loading | Stale, Categories: CatScripting, Since: "5.0.0", Complexity: "O(1)",
			Summary: "Returns a description of the subcommands.",
			Local:   func(c *Ctx) { c.Help("SCRIPT") },
		},
	}
}

func runScriptLoad(ctx context.Context, c *Ctx) {
	if script, err := c.Env.Scripts.Load(ctx, c.Args[2]); err != nil {
		c.Error(err.Error())
	} else {
		c.BulkString(script.Digest.String())
	}
}

func runScriptExists(ctx context.Context, c *Ctx) {
	digests := make([]lua.Digest, len(c.Args)-2) // no script has the zero digest
	for i, digits := range c.Args[2:] {
		if d, ok := lua.ParseDigest(digits); ok {
			digests[i] = d
		}
	}
	c.Array(len(digests))
	for _, found := range c.Env.Scripts.Exist(ctx, digests) {
		c.Bool(found)
	}
}

func runScriptFlush(ctx context.Context, c *Ctx) {
	if n := len(c.Args); n > 3 || n == 3 && !equalFold(c.Args[2], "sync") && !equalFold(c.Args[2], "async") {
		c.Error("ERR SCRIPT FLUSH only support SYNC|ASYNC option")
		return
	}
	c.Env.Scripts.Flush(ctx)
	c.OK()
}

func runScriptKill(ctx context.Context, c *Ctx) { c.replyKilled(c.Env.Scripts.Kill(ctx)) }

func (c *Ctx) replyKilled(killed bool) {
	if killed {
		c.OK()
	} else {
		c.Error("NOTBUSY No scripts in execution right now.")
	}
}

// infoScriptMemory writes the lines about scripts in INFO memory.
func infoScriptMemory(e *lua.Engine, w *infoWriter) {
	s, libraries, functions, code := e.Stats(), e.Libraries(), 0, 0
	for _, l := range libraries {
		functions, code = functions+len(l.Functions), code+len(l.Code)
	}
	w.size("used_memory_lua", s.Memory)
	w.size("used_memory_scripts", s.CacheBytes)
	w.number("number_of_cached_scripts", s.Cached)
	w.number("used_memory_scripts_eval", s.CacheBytes)
	w.size("used_memory_vm_total", s.Memory)
	w.number("number_of_functions", int64(functions))
	w.number("number_of_libraries", int64(len(libraries)))
	w.number("used_memory_functions", int64(code))
}

// infoScriptStats writes the lines about scripts in INFO stats.
func infoScriptStats(s lua.Stats, w *infoWriter) {
	w.number("evicted_scripts", s.Evicted)
	w.number("running_scripts", s.Running)
	w.number("stopped_scripts", s.Stopped)
}
