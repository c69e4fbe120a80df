package command

import (
	"slices"

	"kvstore/server/lua"
)

// KeepsToItsKeys reports whether a call runs a script that affects nothing but its declared keys. It is
// false for a script that this node has not cached.
func (e *Env) KeepsToItsKeys(cmd *Command, args [][]byte) bool {
	if !cmd.RunsScript() || cmd.script == byFunction || len(args[1]) > lua.MaxPlainText {
		return false
	}
	digest, ok := lua.ParseDigest(args[1])
	if cmd.script == byText {
		digest, ok = lua.DigestOf(args[1]), true
	}
	script := e.Scripts.Cached(digest)
	return ok && script != nil && script.Plain && !slices.ContainsFunc(script.Calls, e.Table.reachesFurther)
}

// reachesFurther reports whether a call may affect more than the key in its first argument.
func (t *Table) reachesFurther(call lua.Call) bool {
	cmd := t.Lookup(call.Command)
	if cmd == nil || !call.Key {
		return cmd == nil || !cmd.Has(ReadsClock)
	}
	return !cmd.IsClosed() || cmd.FirstKey != 1 || cmd.Op == nil && (cmd.Scatter == nil || call.More)
}

// MayWrite reports whether a call may write or publish. A script may, unless its command or its first
// line forbids it. That line is unknown for the digest of a script that this node has not cached.
func (e *Env) MayWrite(cmd *Command, args [][]byte) bool {
	switch {
	case !cmd.RunsScript() || cmd.Flags&ReadOnly != 0:
		return cmd.Writes() || cmd.Messaging == Publishes
	case cmd.script == byText:
		return !lua.DeclaresNoWrites(args[1])
	case cmd.script == byFunction:
		f := e.Scripts.Function(args[1])
		return f == nil || !f.NoWrites()
	}
	digest, ok := lua.ParseDigest(args[1])
	script := e.Scripts.Cached(digest)
	return !ok || script == nil || !script.NoWrites
}
