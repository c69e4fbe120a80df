package command

import (
	"bytes"

	"kvstore/cluster/op"
	"kvstore/resp"
	"kvstore/server/acl"
)

// RedisVersion is the version of Redis whose behaviour kvstore has. Clients choose the commands
// that they use by it.
const RedisVersion = "7.4.1"

const (
	textHelloNoAuth = "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time"
	textClientName  = "ERR Client names cannot contain spaces, newlines or special characters."
)

// connectionCommands returns the commands that affect the client's own connection.
func connectionCommands() []*Command {
	const early = NoScript | Loading | Stale | Fast | NoAuth | AllowBusy
	all := []*Command{
		{
			Name: "ping", Traits: WhileSubscribed | Inert, Arity: -1, Flags: Fast, Since: "1.0.0", Complexity: "O(1)",
			Tips:    []string{"request_policy:all_shards", "response_policy:all_succeeded"},
			Summary: "Returns PONG, or the given message.",
			Args:    []Arg{stringArg("message").optional()},
			Local:   runPing,
		},
		{
			Name: "echo", Traits: Inert, Arity: 2, Flags: Loading | Stale | Fast, Since: "1.0.0", Complexity: "O(1)",
			Summary: "Returns the given message.",
			Args:    []Arg{stringArg("message")},
			Local:   func(c *Ctx) { c.Bulk(c.Args[1]) },
		},
		{
			Name: "hello", Arity: -1, Flags: early, Since: "6.0.0", Complexity: "O(1)",
			History: []Change{{"6.2.0", "All arguments are optional."}},
			Summary: "Selects the protocol, RESP2 or RESP3, and returns information about the server.",
			Args: []Arg{block("arguments", integerArg("protover"),
				block("auth", stringArg("username"), stringArg("password")).after("AUTH").optional(),
				stringArg("clientname").after("SETNAME").optional()).optional()},
			Local: runHello,
		},
		{
			Name: "auth", Arity: -2, Flags: early, Since: "1.0.0", Complexity: "O(1)",
			History: []Change{{"6.0.0", "Added the user name."}},
			Summary: "Authenticates the connection.",
			Args:    []Arg{stringArg("username").since("6.0.0").optional(), stringArg("password")},
			Local:   runAuth,
		},
		{
			Name: "select", Traits: Selects | Aloof, Databases: argumentsFrom(1), Arity: 2, Flags: Loading | Stale | Fast, Since: "1.0.0", Complexity: "O(1)",
			Summary: "Changes the connection's database, from 0 to one below `server.databases`.",
			Args:    []Arg{integerArg("index")},
			Local:   runSelect,
		},
		{
			Name: "quit", Traits: Unqueued | WhileSubscribed | Unpauses | ChecksHealth, Arity: -1, Flags: early, Since: "1.0.0", Complexity: "O(1)",
			Deprecated: "7.2.0", ReplacedBy: "just closing the connection",
			Summary: "Closes the connection after replying OK.",
			Local:   func(c *Ctx) { c.OK(); c.Session.Close = true },
		},
		{
			Name: "reset", Traits: Unqueued | WhileSubscribed, Arity: 1, Flags: early, Since: "6.2.0", Complexity: "O(1)",
			Summary: "Resets the connection to its initial state, including its QUORUM settings.",
			Local:   runReset,
		},
		clientCommand(),
	}
	for _, c := range all {
		inFamily(c, GroupConnection, CatConnection)
	}
	return all
}

// inFamily sets the group and categories of a command and its subcommands.
func inFamily(c *Command, group Group, categories Categories) {
	c.Group = group
	if c.hasImplementation() {
		c.Categories |= categories
	}
	for _, s := range c.Sub {
		inFamily(s, group, categories)
	}
}

func runPing(c *Ctx) {
	switch n := len(c.Args); {
	case n <= 2 && c.Session.onlySubscribes():
		c.Out = resp.AppendBulkArray(c.Out, "pong", string(bytes.Join(c.Args[1:], nil)))
	case n <= 2 && !c.Env.Readiness.HasRing(): // as a Redis that cannot serve yet, for load balancers
		c.Error("LOADING " + op.ErrNotReady.Error())
	case n == 1:
		c.Simple("PONG")
	case n == 2:
		c.Bulk(c.Args[1])
	default:
		c.Out = AppendArityError(c.Out, c.Env.Table.Lookup(c.Args[0]))
	}
}

func runSelect(c *Ctx) {
	number, ok := resp.ParseInt64(c.Args[1])
	switch db, text := c.Env.database(number); {
	case !ok:
		c.Error(resp.ErrTextNotInteger)
	case text != "":
		c.Error(text)
	default:
		c.Session.DB = db
		c.OK()
	}
}

func runReset(c *Ctx) {
	s := c.Session
	s.Name, s.DB, s.Proto, s.Reply = "", 0, 2, ReplyOn
	s.NoEvict, s.NoTouch, s.ReadOnly, s.Monitors = false, false, false, false
	s.Levels = op.Levels{}
	s.TakeMulti().Free()
	s.Push.Reset()
	s.Account, s.Authenticated = c.Env.Users.Initial()
	c.Simple("RESET")
}

func runAuth(c *Ctx) {
	switch len(c.Args) {
	case 2:
		if c.Env.Users.Open() {
			c.Error(resp.ErrTextNoPassword)
			return
		}
		if !c.authenticate([]byte(acl.Default), c.Args[1]) {
			return
		}
	case 3:
		if !c.authenticate(c.Args[1], c.Args[2]) {
			return
		}
	default:
		c.Error(resp.ErrTextSyntax)
		return
	}
	c.OK()
}

// authenticate logs a user in. If the password is wrong, authenticate replies with an
// error and leaves the session unchanged.
func (c *Ctx) authenticate(user, password []byte) bool {
	account := c.Env.Users.Login(string(user), string(password))
	if account == nil {
		c.Env.logDenial(c.Session, acl.Incident{Reason: acl.DeniedAuth, Context: c.Session.aclContext(), Object: string(c.Args[0]), User: string(user)})
		c.Error(resp.ErrTextWrongPass)
		return false
	}
	c.Session.Account, c.Session.Authenticated = account, true
	return true
}

// helloOptions holds the parsed arguments of HELLO. Missing ones are nil.
type helloOptions struct {
	proto                uint8 // 0 keeps the protocol
	user, password, name []byte
	named                bool
}

// parse parses the arguments. It returns the error, or "".
func (o *helloOptions) parse(args [][]byte) string {
	if len(args) < 2 {
		return ""
	}
	proto, ok := resp.ParseInt64(args[1])
	switch {
	case !ok:
		return resp.ErrTextProtoNotInteger
	case proto != 2 && proto != 3:
		return resp.ErrTextNoProto
	}
	o.proto = uint8(proto)
	for i := 2; i < len(args); i++ {
		more := len(args) - 1 - i
		switch {
		case equalFold(args[i], "auth") && more >= 2:
			o.user, o.password = args[i+1], args[i+2]
			i += 2
		case equalFold(args[i], "setname") && more >= 1:
			o.name, o.named = args[i+1], true
			if !plainText(o.name) {
				return textClientName
			}
			i++
		default:
			return printable(append(append([]byte("ERR Syntax error in HELLO option '"), echo(args[i])...), '\''))
		}
	}
	return ""
}

func runHello(c *Ctx) {
	var o helloOptions
	if text := o.parse(c.Args); text != "" {
		c.Error(text)
		return
	}
	if o.user != nil && !c.authenticate(o.user, o.password) {
		return
	}
	s := c.Session
	if !s.Authenticated && !c.Env.Users.Open() {
		c.Error(textHelloNoAuth)
		return
	}
	if o.named {
		s.Name = string(o.name)
	}
	if o.proto != 0 {
		s.Proto = o.proto
	}
	c.Map(7)
	c.BulkString("server")
	c.BulkString("redis")
	c.BulkString("version")
	c.BulkString(RedisVersion)
	c.BulkString("proto")
	c.Int(int64(s.Proto))
	c.BulkString("id")
	c.Int(int64(s.ID))
	c.BulkString("mode")
	c.BulkString(c.either("standalone", "cluster"))
	c.BulkString("role")
	c.BulkString("master")
	c.BulkString("modules")
	c.Array(0)
}

// plainText reports whether b is printable ASCII without spaces, as the fields of CLIENT LIST
// require.
func plainText(b []byte) bool {
	return bytes.IndexFunc(b, func(r rune) bool { return r < '!' || r > '~' }) < 0
}
