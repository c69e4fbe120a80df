package command

import (
	"slices"

	"kvstore/server/acl"
)

// Catalog returns the commands and categories that the rules of users may name.
func (t *Table) Catalog() *acl.Catalog {
	catalog := acl.NewCatalog(categoryNames[:])
	for _, c := range t.all {
		catalog.Add(c.fullName, c.index, bitNames(uint32(c.Categories), categoryNames[:]))
	}
	for _, g := range redisCommands() {
		for _, name := range g.names {
			catalog.Tolerate(name)
		}
	}
	for _, name := range foreignNames() {
		catalog.Tolerate(name)
	}
	return catalog
}

// denial says why a user may not make a call. The zero denial allows it.
type denial struct {
	reason acl.Reason
	cmd    *Command
	name   []byte // of the key or channel, or of a database that the call names
	passed int    // keys or channels before it
	option string // BY or GET, if name is a pattern of SORT
}

// check checks a call in a database. If no selector allows it, the denial is that of the selector that came closest.
func (t *Table) check(u *acl.User, db uint8, cmd *Command, args [][]byte) (closest denial) {
	if u.Unrestricted || cmd.Flags&NoAuth != 0 {
		return denial{}
	}
	for i := range u.Selectors {
		d := checkSelector(&u.Selectors[i], db, cmd, args)
		if d.reason == acl.Allowed {
			return t.checkWrapped(u, db, cmd, args)
		}
		if d.reason > closest.reason || d.reason == closest.reason && d.passed > closest.passed {
			closest = d
		}
	}
	return closest
}

// checkWrapped checks the command inside QUORUM CALL or STRICT. If that is invalid or another wrapper,
// the wrapper refuses it.
func (t *Table) checkWrapped(u *acl.User, db uint8, cmd *Command, args [][]byte) denial {
	if cmd.Rewrite != nil && cmd.CheckArity(len(args)) {
		if inner, _ := t.Resolve(nil, wrapped(args)); inner != nil && inner.Rewrite == nil {
			return t.check(u, db, inner, wrapped(args))
		}
	}
	return denial{}
}

func checkSelector(s *acl.Selector, db uint8, cmd *Command, args [][]byte) denial {
	if d := checkDatabases(s, db, cmd, args); d.reason != acl.Allowed {
		return d
	}
	if !s.AllowsCommand(cmd.index, args) {
		return denial{reason: acl.DeniedCommand, cmd: cmd}
	}
	d := denial{cmd: cmd}
	if cmd.Rewrite != nil || !cmd.CheckArity(len(args)) {
		return d // the keys are those of the command inside, or the call cannot run
	}
	cmd.EachKey(args, func(key []byte, use KeyUse) {
		switch {
		case d.reason != acl.Allowed || use&KeyNotKey != 0:
		case s.AllowsKey(key, use.access()):
			d.passed++
		default:
			d.reason, d.name = acl.DeniedKey, key
		}
	})
	if d.reason != acl.Allowed {
		return d
	}
	if option, pattern := cmd.keyPattern(args); option != "" && !s.ReadsAllKeys() {
		return denial{acl.DeniedKey, cmd, pattern, d.passed, option}
	}
	channels, arePatterns := cmd.channels(args)
	for i, name := range channels {
		if !s.AllowsChannel(name, arePatterns) {
			return denial{reason: acl.DeniedChannel, cmd: cmd, name: name, passed: i}
		}
	}
	return d
}

// access returns the rights that this use of a key needs.
func (u KeyUse) access() (need acl.Access) {
	if u&KeyAccess != 0 {
		need |= acl.Read
	}
	if u&(KeyInsert|KeyUpdate|KeyDelete) != 0 {
		need |= acl.Write
	}
	return need
}

// channels returns the channels to which a call publishes or subscribes.
func (c *Command) channels(args [][]byte) (names [][]byte, arePatterns bool) {
	switch {
	case c.Messaging == Publishes:
		return args[1:2], false
	case c.Has(ChannelNames | ChannelPatterns):
		return args[1:], c.Has(ChannelPatterns)
	}
	return nil, false
}

// keyPattern returns the first option by which a call of SORT reads keys that it does not name.
func (c *Command) keyPattern(args [][]byte) (option string, pattern []byte) {
	if !c.Has(KeyPatterns) {
		return "", nil
	}
	for i := 2; i+1 < len(args); i++ {
		switch word, next := args[i], args[i+1]; {
		case equalFold(word, "get"), equalFold(word, "by") && slices.Contains(next, '*'):
			return upper(string(word)), next
		case equalFold(word, "by"), equalFold(word, "store"):
			i++
		}
	}
	return "", nil
}

// object returns the name of the command, database, key or channel.
func (d denial) object() string {
	if d.reason == acl.DeniedCommand || d.reason == acl.DeniedDatabase && d.name == nil {
		return d.cmd.fullName
	}
	return string(d.name[:min(len(d.name), acl.MaxLogText)])
}

// explain describes the denial to an administrator.
func (d denial) explain(u *acl.User) string {
	if d.reason == acl.DeniedDatabase {
		return "User " + u.Name + " has no permissions to access database " + d.object()
	}
	verb := "access"
	if d.reason == acl.DeniedCommand {
		verb = "run"
	}
	return "User " + u.Name + " has no permissions to " + verb + " the '" + d.object() + "' " + d.reason.String()
}

// errorText returns the error for the user, which begins with prefix except for an option of SORT.
func (d denial) errorText(prefix string, u *acl.User) string {
	switch {
	case d.option != "":
		return "ERR " + d.option + " option of SORT denied due to insufficient ACL permissions."
	case d.reason == acl.DeniedDatabase:
		return prefix + "No permissions to access database"
	case d.reason == acl.DeniedCommand:
		return prefix + printable([]byte(d.explain(u)))
	}
	return prefix + "No permissions to access a " + d.reason.String()
}
