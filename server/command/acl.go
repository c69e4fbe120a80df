package command

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"math"
	"slices"
	"strings"
	"time"

	"kvstore/resp"
	"kvstore/server/acl"
)

// aclCommands returns ACL. SETUSER and DELUSER lack Redis's tip to send them to all nodes, because one
// node changes the whole cluster.
func aclCommands() []*Command {
	const open, admin = NoScript | Loading | Stale, Admin | NoScript | Loading | Stale
	const ofUsers, ofRules = "O(N) where N is the number of users", "O(N) where N is the number of rules"
	user := stringArg("username")
	return []*Command{{
		Name: "acl", Arity: -2, Group: GroupServer, Since: "6.0.0", Complexity: "Depends on subcommand.",
		Summary: "A container for commands on users and their rights.",
		Sub: []*Command{
			{
				Name: "setuser", Arity: -3, Flags: admin, Since: "6.0.0", Complexity: ofUsers,
				Summary: "Creates a user or applies rules to it, on all nodes.",
				Args:    []Arg{user, stringArg("rule").optional().multiple()},
				Wait:    runACLSetUser,
			},
			{
				Name: "deluser", Arity: -3, Flags: admin, Since: "6.0.0", Complexity: ofUsers,
				Summary: "Deletes users and closes their connections, on all nodes.",
				Args:    []Arg{user.multiple()},
				Wait:    runACLDelUser,
			},
			{
				Name: "getuser", Arity: 3, Flags: admin, Since: "6.0.0", Complexity: ofRules,
				Summary: "Returns the flags, password hashes and rights of a user.",
				Args:    []Arg{user},
				Local:   runACLGetUser,
			},
			{
				Name: "list", Arity: 2, Flags: admin, Since: "6.0.0", Complexity: ofUsers,
				Summary: "Returns each user as a line of rules.",
				Local:   runACLList,
			},
			{
				Name: "users", Arity: 2, Flags: admin, Since: "6.0.0", Complexity: ofUsers,
				Summary: "Returns the names of all users.",
				Local:   func(c *Ctx) { c.Out = resp.AppendBulkArray(c.Out, c.Env.Users.Names()...) },
			},
			{
				Name: "whoami", Arity: 2, Flags: open, Since: "6.0.0", Complexity: "O(1)",
				Summary: "Returns the name of the connection's user.",
				Local:   func(c *Ctx) { c.BulkString(c.Session.userName()) },
			},
			{
				Name: "cat", Arity: -2, Flags: open, Since: "6.0.0", Complexity: "O(1)",
				Summary: "Returns the categories, or the commands of one.",
				Args:    []Arg{stringArg("category").optional()},
				Local:   withOneOption(runACLCat),
			},
			{
				Name: "genpass", Arity: -2, Flags: open, Since: "6.0.0", Complexity: "O(1)",
				Summary: "Returns a random password in hexadecimal, of 256 bits by default.",
				Args:    []Arg{integerArg("bits").optional()},
				Local:   withOneOption(runACLGenPass),
			},
			{
				Name: "log", Arity: -2, Flags: admin, Since: "6.0.0", Complexity: "O(N) where N is the number of entries returned",
				Summary: "Returns or clears the last commands and logins that this node has denied.",
				Args:    []Arg{oneOf("operation", integerArg("count"), tokenArg("reset", "RESET")).optional()},
				Local:   withOneOption(runACLLog),
			},
			{
				Name: "dryrun", Arity: -4, Flags: admin, Since: "7.0.0", Complexity: ofRules,
				Summary: "Returns OK if a user may run a command, or else the reason. The command does not run.",
				Args:    []Arg{user, stringArg("command"), stringArg("arg").optional().multiple()},
				Local:   runACLDryRun,
			},
			{
				Name: "save", Arity: 2, Flags: admin, Since: "6.0.0", Complexity: ofUsers,
				Summary: "Writes the users to this node's server.users_file. The cluster stores each change anyway.",
				Wait:    runACLSave,
			},
			{
				Name: "load", Arity: 2, Flags: admin, Since: "6.0.0", Complexity: ofUsers,
				Summary: "Replaces the users of the cluster by those of this node's server.users_file.",
				Wait:    runACLLoad,
			},
			{
				Name: "help", Arity: 2, Flags: Loading | Stale, Since: "6.0.0", Complexity: "O(1)",
				Summary: "Returns a description of the subcommands.",
				Local:   func(c *Ctx) { c.Help("ACL") },
			},
		},
	}}
}

// withOneOption rejects calls of a subcommand of ACL with more than one argument.
func withOneOption(run func(*Ctx)) func(*Ctx) {
	return func(c *Ctx) {
		if len(c.Args) > 3 {
			c.errorAbout("ERR unknown subcommand or wrong number of arguments for '", c.Args[1], "'. Try ACL HELP.")
			return
		}
		run(c)
	}
}

func asStrings(args [][]byte) []string {
	list := make([]string, len(args))
	for i, a := range args {
		list[i] = string(a)
	}
	return list
}

func runACLSetUser(ctx context.Context, c *Ctx) {
	if c.Err = c.Env.Users.Set(ctx, string(c.Args[2]), asStrings(c.Args[3:])); c.Err == nil {
		c.OK()
	}
}

func runACLDelUser(ctx context.Context, c *Ctx) {
	deleted, err := c.Env.Users.Delete(ctx, asStrings(c.Args[2:]))
	if c.Err = err; err == nil {
		c.Int(int64(deleted))
	}
}

func runACLGetUser(c *Ctx) {
	u := c.Env.Users.Get(string(c.Args[2]))
	if u == nil {
		c.Null()
		return
	}
	kinds := 3               // of rights
	if u.LimitsDatabases() { // clients of Redis know no such field
		kinds++
	}
	rights := func(s acl.Selector) {
		c.BulkString("commands")
		c.BulkString(strings.Join(s.Commands(), " "))
		c.BulkString("keys")
		c.BulkString(strings.Join(s.Keys(), " "))
		c.BulkString("channels")
		c.BulkString(strings.Join(s.Channels(), " "))
		if u.LimitsDatabases() {
			c.BulkString("databases")
			c.BulkString(s.Databases())
		}
	}
	c.Map(3 + kinds)
	c.BulkString("flags")
	c.Set(len(u.Flags()))
	for _, flag := range u.Flags() {
		c.BulkString(flag)
	}
	c.BulkString("passwords")
	c.Out = resp.AppendBulkArray(c.Out, u.Passwords...)
	rights(u.Selectors[0])
	c.BulkString("selectors")
	c.Array(len(u.Selectors) - 1)
	for _, s := range u.Selectors[1:] {
		c.Map(kinds)
		rights(s)
	}
}

func runACLList(c *Ctx) { c.Out = resp.AppendBulkArray(c.Out, c.userLines()...) }

func (c *Ctx) userLines() (lines []string) {
	for _, name := range c.Env.Users.Names() {
		if u := c.Env.Users.Get(name); u != nil {
			lines = append(lines, u.String())
		}
	}
	return lines
}

func runACLCat(c *Ctx) {
	if len(c.Args) == 2 {
		c.Out = resp.AppendBulkArray(c.Out, categoryNames[:]...)
		return
	}
	bit := slices.IndexFunc(categoryNames[:], func(name string) bool { return equalFold(c.Args[2], name) })
	if bit < 0 {
		c.errorAbout("ERR Unknown category '", c.Args[2], "'")
		return
	}
	var names []string
	for _, cmd := range c.Env.Table.all {
		if cmd.Categories&(1<<bit) != 0 {
			names = append(names, cmd.fullName)
		}
	}
	c.Out = resp.AppendBulkArray(c.Out, names...)
}

func runACLGenPass(c *Ctx) {
	bits, ok := int64(256), true
	if len(c.Args) == 3 {
		bits, ok = resp.ParseInt64(c.Args[2])
	}
	switch {
	case !ok:
		c.Error(resp.ErrTextNotInteger)
	case bits <= 0 || bits > 4096:
		c.Error("ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to 4096")
	default:
		random := make([]byte, (bits+7)/8)
		_, _ = rand.Read(random) // never fails, according to its documentation
		c.BulkString(hex.EncodeToString(random)[:(bits+3)/4])
	}
}

func runACLLog(c *Ctx) {
	count, ok := int64(10), true
	if len(c.Args) == 3 {
		if equalFold(c.Args[2], "reset") {
			c.Env.Users.Log.Reset()
			c.OK()
			return
		}
		count, ok = resp.ParseInt64(c.Args[2])
	}
	if !ok {
		c.Error(resp.ErrTextNotInteger)
		return
	}
	text := func(name, value string) { c.BulkString(name); c.BulkString(value) }
	number := func(name string, value int64) { c.BulkString(name); c.Int(value) }
	entries := c.Env.Users.Log.Last(int(min(max(count, 0), math.MaxInt32)))
	c.Array(len(entries))
	for _, e := range entries {
		c.Map(10)
		number("count", e.Count)
		text("reason", e.Reason.String())
		text("context", e.Context)
		text("object", e.Object)
		text("username", e.User)
		c.BulkString("age-seconds")
		c.Out = resp.AppendDouble(c.Out, c.Session.Proto, float64(time.Since(e.Updated).Milliseconds())/1000)
		text("client-info", e.Client)
		number("entry-id", e.ID)
		number("timestamp-created", e.Created.UnixMilli())
		number("timestamp-last-updated", e.Updated.UnixMilli())
	}
}

func runACLDryRun(c *Ctx) {
	u, call := c.Env.Users.Get(string(c.Args[2])), c.Args[3:]
	cmd := c.Env.Table.Lookup(call[0])
	if cmd != nil && len(cmd.Sub) > 0 && len(call) > 1 {
		cmd = cmd.Subcommand(call[1])
	}
	switch {
	case u == nil:
		c.errorAbout("ERR User '", c.Args[2], "' not found")
	case cmd == nil:
		c.errorAbout("ERR Command '", call[0], "' not found")
	case !cmd.CheckArity(len(call)):
		c.Out = AppendArityError(c.Out, cmd)
	default:
		if d := c.Env.Table.check(u, c.Session.DB, cmd, call); d.reason != acl.Allowed {
			c.BulkString(d.explain(u))
		} else {
			c.OK()
		}
	}
}
