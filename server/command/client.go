package command

import (
	"slices"

	"kvstore/resp"
)

// clientCommand returns CLIENT, which reports and controls connections.
func clientCommand() *Command {
	return &Command{
		Name: "client", Arity: -2, Since: "2.4.0", Complexity: "Depends on subcommand.",
		Summary: "A container for client connection commands.",
		Sub:     slices.Concat(ownClientCommands(), allClientsCommands(), pauseCommands(), trackingCommands(), []*Command{unblockCommand()}),
	}
}

// clientCommandFlags are the flags of most CLIENT subcommands.
const clientCommandFlags = NoScript | Loading | Stale

// ownClientCommands returns the subcommands for the client's own connection.
func ownClientCommands() []*Command {
	const flags = clientCommandFlags
	onOff := oneOf("enabled", tokenArg("on", "ON"), tokenArg("off", "OFF"))
	return []*Command{
		{
			Name: "id", Arity: 2, Flags: flags, Since: "5.0.0", Complexity: "O(1)",
			Summary: "Returns the ID of the connection, which is unique in the cluster.",
			Local:   func(c *Ctx) { c.Int(int64(c.Session.ID)) },
		},
		{
			Name: "info", Arity: 2, Flags: flags, Since: "6.2.0", Complexity: "O(1)", Tips: []string{"nondeterministic_output"},
			Summary: "Returns information about the connection, in the format of CLIENT LIST.",
			Local:   runClientInfo,
		},
		{
			Name: "setname", Arity: 3, Flags: flags, Since: "2.6.9", Complexity: "O(1)",
			Summary: "Sets the name of the connection.",
			Args:    []Arg{stringArg("connection-name")},
			Local:   runClientSetName,
		},
		{
			Name: "getname", Arity: 2, Flags: flags, Since: "2.6.9", Complexity: "O(1)",
			Summary: "Returns the name of the connection.",
			Local:   runClientGetName,
		},
		{
			Name: "setinfo", Arity: 4, Flags: flags, Since: "7.2.0", Complexity: "O(1)",
			Summary: "Sets the name and version of the client library.",
			Args: []Arg{oneOf("attr", stringArg("libname").after("LIB-NAME"),
				stringArg("libver").after("LIB-VER"))},
			Local: runClientSetInfo,
		},
		{
			Name: "reply", Arity: 3, Flags: flags, Since: "3.2.0", Complexity: "O(1)",
			Summary: "Controls which replies the server sends to the client.",
			Args:    []Arg{oneOf("action", tokenArg("on", "ON"), tokenArg("off", "OFF"), tokenArg("skip", "SKIP"))},
			Local:   runClientReply,
		},
		{
			Name: "no-evict", Arity: 3, Flags: flags | Admin, Since: "7.0.0", Complexity: "O(1)",
			Summary: "Protects the connection from being closed to save memory.",
			Args:    []Arg{onOff},
			Local:   func(c *Ctx) { c.toggle(&c.Session.NoEvict) },
		},
		{
			Name: "no-touch", Arity: 3, Flags: flags, Since: "7.2.0", Complexity: "O(1)",
			Summary: "Keeps the connection's commands from counting as uses of their keys in a bounded cache.",
			Args:    []Arg{onOff},
			Local:   func(c *Ctx) { c.toggle(&c.Session.NoTouch) },
		},
		{
			Name: "help", Arity: 2, Flags: Loading | Stale, Since: "5.0.0", Complexity: "O(1)",
			Summary: "Returns a description of the subcommands.",
			Local:   runClientHelp,
		},
	}
}

func runClientGetName(c *Ctx) {
	if c.Session.Name == "" {
		c.Null()
		return
	}
	c.BulkString(c.Session.Name)
}

func runClientSetName(c *Ctx) {
	if !plainText(c.Args[2]) {
		c.Error(textClientName)
		return
	}
	c.Session.Name = string(c.Args[2])
	c.OK()
}

func runClientSetInfo(c *Ctx) {
	var field *string
	switch {
	case equalFold(c.Args[2], "lib-name"):
		field = &c.Session.LibName
	case equalFold(c.Args[2], "lib-ver"):
		field = &c.Session.LibVer
	default:
		c.errorAbout("ERR Unrecognized option '", c.Args[2], "'")
		return
	}
	if !plainText(c.Args[3]) {
		c.errorAbout("ERR ", c.Args[2], " cannot contain spaces, newlines or special characters.")
		return
	}
	*field = string(c.Args[3])
	c.OK()
}

// errorAbout replies with an error that repeats input of the client.
func (c *Ctx) errorAbout(before string, sent []byte, after string) {
	c.Error(printable(append(append([]byte(before), echo(sent)...), after...)))
}

// runClientReply sends a reply only for the mode ON. After SKIP, the server changes the mode from
// ReplySkipNext to ReplySkip for the next command.
func runClientReply(c *Ctx) {
	switch mode := c.Args[2]; {
	case equalFold(mode, "on"):
		c.Session.Reply = ReplyOn
		c.OK()
	case equalFold(mode, "off"):
		c.Session.Reply = ReplyOff
	case equalFold(mode, "skip"):
		if c.Session.Reply != ReplyOff {
			c.Session.Reply = ReplySkipNext
		}
	default:
		c.Error(resp.ErrTextSyntax)
	}
}

// toggle sets flag by the argument ON or OFF.
func (c *Ctx) toggle(flag *bool) {
	switch {
	case equalFold(c.Args[2], "on"):
		*flag = true
	case equalFold(c.Args[2], "off"):
		*flag = false
	default:
		c.Error(resp.ErrTextSyntax)
		return
	}
	c.OK()
}

func runClientHelp(c *Ctx) {
	c.help("CLIENT",
		"CACHING (YES|NO)", "    Say whether the keys of the next command are tracked.",
		"GETREDIR", "    Return the ID of the connection that gets the invalidations.",
		"GETNAME", "    Return the name of the current connection.",
		"ID", "    Return the ID of the current connection.",
		"INFO", "    Return information about the current client connection.",
		"KILL <ip:port>", "    Kill connection made from <ip:port>.",
		"KILL <option> <value> [<option> <value> [...]]", "    Kill connections. Options are:",
		"    * ADDR (<ip:port>)", "      Kill connections made from the specified address.",
		"    * LADDR (<ip:port>)", "      Kill connections made to the specified local address.",
		"    * TYPE (NORMAL|MASTER|REPLICA|PUBSUB)", "      Kill connections by type.",
		"    * USER <username>", "      Kill connections authenticated by <username>.",
		"    * SKIPME (YES|NO)", "      Skip killing current connection (default: yes).",
		"    * ID <client-id>", "      Kill connections by client id.",
		"    * MAXAGE <maxage>", "      Kill connections older than the specified number of seconds.",
		"LIST [options ...]", "    Return information about client connections. Options:",
		"    * TYPE (NORMAL|MASTER|REPLICA|PUBSUB)", "      Return clients of specified type.",
		"    * ID <client-id> [<client-id> ...]", "      Return clients of these ids.",
		"NO-EVICT (ON|OFF)", "    Protect current client connection from eviction.",
		"NO-TOUCH (ON|OFF)", "    Commands do not count as uses of their keys in a bounded cache.",
		"PAUSE <timeout> [WRITE|ALL]", "    Suspend all, or just write, clients for <timeout> milliseconds.",
		"REPLY (ON|OFF|SKIP)", "    Control the replies sent to the current connection.",
		"SETINFO <option> <value>", "    Set client meta attr. Options are:",
		"    * LIB-NAME: the client lib name.", "    * LIB-VER: the client lib version.",
		"SETNAME <name>", "    Assign the name <name> to the current connection.",
		"TRACKING (ON|OFF) [REDIRECT <id>] [BCAST] [PREFIX <prefix> ...] [OPTIN] [OPTOUT] [NOLOOP]",
		"    Have changes of cached keys reported.",
		"TRACKINGINFO", "    Return the options of TRACKING.",
		"UNBLOCK <id> [TIMEOUT|ERROR]", "    End the wait of a connection for a list or sorted set.",
		"UNPAUSE", "    Stop the current client pause, resuming traffic.",
	)
}

// help replies with the lines of a HELP subcommand, and adds the first and last line that all have.
func (c *Ctx) help(name string, lines ...string) {
	all := append([]string{name + " <subcommand> [<arg> [value] [opt] ...]. Subcommands are:"}, lines...)
	c.Lines(append(all, "HELP", "    Prints this help.")...)
}
