package command

import (
	"strings"

	"kvstore/cluster/op"
)

// blockingCommands returns the commands that wait for elements of lists and sorted sets.
func blockingCommands() []*Command {
	const taken = KeyRW | KeyAccess | KeyDelete
	timeout, keys := doubleArg("timeout"), keyArg("key").multiple()
	side := func(name string) Arg { return oneOf(name, tokenArg("left", "LEFT"), tokenArg("right", "RIGHT")) }
	one := func(name, since, what string, flags Flags) *Command {
		return &Command{
			Name: name, Arity: -3, Flags: flags, Since: since, Complexity: "O(N) for N keys", Args: []Arg{keys, timeout},
			Summary:  "Removes and returns " + what + " that has one, or waits for it.",
			FirstKey: 1, LastKey: -2, Step: 1, KeyUse: taken,
		}
	}
	many := func(name, what string, where Arg) *Command {
		return &Command{
			Name: name, Arity: -5, Flags: MovableKeys, Since: "7.0.0", Complexity: "O(N+M) for N keys and M removed elements",
			Summary:  "Removes and returns " + what + " that has any, or waits for them.",
			Args:     []Arg{timeout, integerArg("numkeys"), keys, where, integerArg("count").after("COUNT").optional()},
			KeySpecs: []KeySpec{{First: 2, Counted: true, Step: 1, Use: taken}},
		}
	}
	move := func(name, since, what string, rest ...Arg) *Command {
		return &Command{
			Name: name, Arity: 3 + len(rest), Flags: DenyOOM, Since: since, Complexity: "O(1)",
			Summary:  "Moves " + what + " of another list and returns it, or waits for it.",
			Args:     append([]Arg{keyArg("source"), keyArgAt("destination", 1)}, rest...),
			FirstKey: 1, LastKey: 2, Step: 1,
			KeySpecs: []KeySpec{{First: 1, Step: 1, Use: taken}, {First: 2, Step: 1, Use: KeyRW | KeyInsert}},
		}
	}
	batchOptions, _ := parseSynopsis(strings.Fields(spaceBrackets.Replace(batchSyntax)))
	batch := move("blmovem", "8.10.0", "", side("wherefrom"), side("whereto"), timeout, batchOptions[0])
	batch.Arity, batch.Complexity = -6, "O(M) for M moved items"
	batch.Summary = "Is `LMOVEM`, but waits until the list has an item, or as many as `EXACTLY` asks for."
	rotate := move("brpoplpush", "2.2.0", "the last item of a list to the head", timeout)
	rotate.Deprecated, rotate.ReplacedBy = "6.2.0", "`BLMOVE` with `RIGHT LEFT`"
	return []*Command{
		blocking(popsOne, op.List, one("blpop", "2.0.0", "the first item of the first list", 0)),
		blocking(popsOne, op.List, one("brpop", "2.0.0", "the last item of the first list", 0)),
		blocking(popsMany, op.List, many("blmpop", "items of the first list", side("where"))),
		blocking(popMoves, op.List, move("blmove", "6.2.0", "an item from an end of a list to an end", side("wherefrom"), side("whereto"), timeout)),
		blocking(popMoves, op.List, rotate),
		blocking(popMovesBatch, op.List, batch),
		blocking(popsOne, op.SortedSet, one("bzpopmin", "5.0.0", "the lowest member of the first sorted set", Fast)),
		blocking(popsOne, op.SortedSet, one("bzpopmax", "5.0.0", "the highest member of the first sorted set", Fast)),
		blocking(popsMany, op.SortedSet, many("bzmpop", "members of the first sorted set", oneOf("where", tokenArg("min", "MIN"), tokenArg("max", "MAX")))),
	}
}

// blocking completes the declaration of a blocking command. Inside a transaction or script it does
// not wait. Atomic is one attempt of a waiting client, at the client's node, or a call in a Series.
func blocking(form popForm, kind op.Type, c *Command) *Command {
	c.Flags, c.Categories, c.Group = c.Flags|Write|Blocking, typeOf(kind).category, typeOf(kind).group
	c.Blocks = func(args [][]byte) (*Pop, string) {
		p := &Pop{Sorted: typeOf(kind).scored, Least: 1, form: form, args: args}
		return p, p.parse()
	}
	c.InTx = func(ctx *Ctx) {
		if p, text := c.Blocks(ctx.Args); text != "" {
			ctx.Error(text)
		} else {
			p.take(ctx)
		}
	}
	c.Atomic = func(ctx *Ctx) {
		if _, inSeries := ctx.Tx.run.(*shortRun); inSeries {
			c.popInSeries(ctx)
		} else {
			ctx.Env.Clients.Take(ctx, c.InTx)
		}
	}
	return c
}

// Pops reports whether the command is a blocking pop or move. A call of it may be part of a Series, but does not fit
// if it would have to wait.
func (c *Command) Pops() bool { return c.Blocks != nil && c.Categories&CatStream == 0 }

func (c *Command) popInSeries(ctx *Ctx) {
	from := len(ctx.Out)
	if c.InTx(ctx); ctx.Err == nil && (IsNull(ctx.Out[from:]) || ctx.Env.MeetsWaiters(c, ctx.Session.DB, ctx.Args)) {
		ctx.Tx.Discard()
	}
}

// MeetsWaiters reports whether a blocked client can change a key of a call.
func (e *Env) MeetsWaiters(cmd *Command, db uint8, args [][]byte) (meets bool) {
	cmd.EachStoredKey(db, args, func(db uint8, key []byte) { meets = meets || e.Clients.IsAwaited(db, key) })
	return meets
}

// unblockCommand returns CLIENT UNBLOCK.
func unblockCommand() *Command {
	return &Command{
		Name: "unblock", Arity: -3, Flags: clientCommandFlags | Admin, Since: "5.0.0", Complexity: "O(1)",
		Summary: "Ends the wait of a connection of any node for a list, sorted set or stream.",
		Args:    []Arg{integerArg("client-id"), oneOf("unblock-type", tokenArg("timeout", "TIMEOUT"), tokenArg("error", "ERROR")).optional()},
		Local:   runClientUnblock,
		Spread:  &Spread{Names: unblockedIDs, OnlyNamed: true, Serve: serveBy(runClientUnblock)},
	}
}
