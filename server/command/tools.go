package command

import (
	"context"
	"time"

	"kvstore/cluster/ring"
	"kvstore/resp"
)

// toolCommands returns commands that monitoring tools expect. Most reply like a Redis without
// snapshots and latency monitoring.
func toolCommands() []*Command {
	const flags = Admin | NoScript | Loading | Stale
	return []*Command{
		{
			Name: "lastsave", Arity: 1, Flags: Loading | Stale | Fast, Since: "1.0.0", Categories: CatAdmin | CatDangerous,
			Complexity: "O(1)", Tips: []string{"nondeterministic_output"},
			Summary: "Returns the time of the last `SAVE` or `BGSAVE`, or of the node's start. There are no snapshots, because all writes are in the log.",
			Local:   func(c *Ctx) { c.Int(c.Env.lastSave()) },
		},
		{
			Name: "monitor", Arity: 1, Flags: flags, Since: "1.0.0", Complexity: "O(1)",
			Summary: "Shows all commands of the clients within `server.scope` as they run, and the calls of their scripts, until RESET or the end of the connection.",
			Local:   runMonitor,
			Spread:  &Spread{Serve: serveMonitor},
		},
		{
			Name: "save", Arity: 1, Flags: Admin | NoScript | NoAsyncLoading | NoMulti, Since: "1.0.0", Complexity: "O(N) in the writes that are not on the disk yet",
			Summary: "Waits until the disk of this node has all that the node has stored. It writes no snapshot; `kvstore backup` does.",
			Wait:    runSave,
		},
		{
			Name: "bgsave", Arity: -1, Flags: Admin | NoScript | NoAsyncLoading, Since: "1.0.0", Complexity: "O(N) in the writes that are not on the disk yet",
			Summary: "Is `SAVE`, which delays no other client. It replies `OK` when it is done, and writes no snapshot.",
			Args:    []Arg{tokenArg("schedule", "SCHEDULE").since("3.2.2").optional()}, Wait: runSave,
		},
		{
			Name: "bgrewriteaof", Arity: 1, Flags: Admin | NoScript | NoAsyncLoading, Since: "1.0.0", Complexity: "O(N) in the writes that are not on the disk yet",
			Summary: "Is `SAVE`, and replies `OK`. There is nothing to rewrite: a node replaces its log by tables all the time.",
			Wait:    runSave,
		},
		{
			Name: "lolwut", Arity: -1, Flags: ReadOnly | Fast, Since: "5.0.0", Complexity: "O(1)",
			Summary: "Returns the version of kvstore, and that of Redis which it reports.",
			Args:    []Arg{integerArg("version").after("VERSION").optional()},
			Local: func(c *Ctx) {
				c.Out = resp.AppendVerbatim(c.Out, c.Session.Proto, "txt", "kvstore "+c.Env.Info.Version+", in place of Redis ver. "+RedisVersion+"\n")
			},
		},
		slowlogCommand(),
		{
			Name: "module", Arity: -2, Since: "4.0.0", Complexity: "Depends on subcommand.",
			Summary: "A container for module commands. No module can be loaded.",
			Sub: []*Command{{
				Name: "list", Arity: 2, Flags: Admin | NoScript, Since: "4.0.0", Complexity: "O(1)", Tips: []string{"nondeterministic_output_order"},
				Summary: "Returns the modules of Redis whose commands are built in.",
				Local:   runModuleList,
			}, helpSubcommand("MODULE", "5.0.0", "LIST", "    Returns the built-in modules.")},
		},
		{
			Name: "latency", Arity: -2, Since: "2.8.13", Complexity: "Depends on subcommand.",
			Summary: "A container for latency commands. Latency events are not recorded; use `SLOWLOG` and the metrics instead.",
			Sub: []*Command{
				{Name: "latest", Arity: 2, Flags: flags, Since: "2.8.13", Complexity: "O(1)", Summary: "Returns no events.",
					Local: func(c *Ctx) { c.Array(0) }},
				{Name: "history", Arity: 3, Flags: flags, Since: "2.8.13", Complexity: "O(1)", Summary: "Returns no events.",
					Args: []Arg{stringArg("event")}, Local: func(c *Ctx) { c.Array(0) }},
				{Name: "reset", Arity: -2, Flags: flags, Since: "2.8.13", Complexity: "O(1)", Summary: "Returns 0, the number of events that were reset.",
					Args: []Arg{stringArg("event").optional().multiple()}, Local: func(c *Ctx) { c.Int(0) }},
				{Name: "doctor", Arity: 2, Flags: flags, Since: "2.8.13", Complexity: "O(1)", Summary: "Returns a message that latency events are not recorded.",
					Local: func(c *Ctx) {
						c.Out = resp.AppendVerbatim(c.Out, c.Session.Proto, "txt",
							"I'm sorry, Dave, I can't do that. Latency monitoring is disabled in this instance. SLOWLOG GET shows slow commands.\n")
					}},
				latencyHistogramCommand(),
				helpSubcommand("LATENCY", "2.8.13", "DOCTOR", "    Says that latency events are not recorded.",
					"HISTOGRAM [<command> ...]", "    Returns the times of the calls of commands.",
					"HISTORY <event>", "    Returns no events.", "LATEST", "    Returns no events.", "RESET [<event> ...]", "    Returns 0."),
			},
		},
	}
}

func runSave(_ context.Context, c *Ctx) {
	if len(c.Args) > 2 || len(c.Args) == 2 && !equalFold(c.Args[1], "schedule") {
		c.Error(resp.ErrTextSyntax)
		return
	}
	c.Err = c.Env.SyncLog()
	if c.Err == nil {
		c.Env.Stats.Saved.Store(time.Now().Unix())
		c.OK()
	}
}

// lastSave returns a Unix second. Tools wait after BGSAVE until it changes.
func (e *Env) lastSave() int64 { return max(e.Info.Started.Unix(), e.Stats.Saved.Load()) }

// runMonitor does not answer a client that monitors already, which would take the reply for a command.
func runMonitor(c *Ctx) {
	if !c.Session.Monitors || c.InExec {
		c.OK()
	}
	c.Session.Monitors, c.Session.MonitorsCluster = true, c.coversCluster()
}

func serveMonitor(c *Ctx, from ring.NodeID) []byte {
	c.Env.Clients.Feed(from)
	return nil
}

// helpSubcommand returns the subcommand HELP of a container.
func helpSubcommand(container, since string, lines ...string) *Command {
	return &Command{
		Name: "help", Arity: 2, Flags: Loading | Stale, Since: since, Complexity: "O(1)",
		Summary: "Returns a description of the subcommands.",
		Local:   func(c *Ctx) { c.help(container, lines...) },
	}
}
