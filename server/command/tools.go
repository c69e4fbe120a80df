package command

import (
	"kvstore/cluster/ring"
	"kvstore/resp"
)

// toolCommands returns commands that monitoring tools expect. Most reply like a Redis without latency
// monitoring.
func toolCommands() []*Command {
	const flags = Admin | NoScript | Loading | Stale
	return []*Command{
		{
			Name: "monitor", Arity: 1, Flags: flags, Since: "1.0.0", Complexity: "O(1)",
			Summary: "Shows all commands of the clients within `server.scope` as they run, and the calls of their scripts, until RESET or the end of the connection.",
			Local:   runMonitor,
			Spread:  &Spread{Serve: serveMonitor},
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
