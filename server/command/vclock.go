package command

import (
	"strconv"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/resp"
)

// vclockCommand returns VCLOCK, which reads the siblings of a key and writes with a context.
func vclockCommand() *Command {
	context := stringArg("context")
	c := &Command{
		Name: "vclock", Arity: -2, Since: ourVersion, Complexity: "Depends on subcommand.",
		Summary: "A container for version commands: concurrent values of a key, and writes with a context.",
		Sub: []*Command{
			{
				Name: "get", Arity: 3, Flags: ReadOnly | Fast, Since: ourVersion,
				Complexity: "O(N) where N is the number of siblings",
				FirstKey:   2, LastKey: 2, Step: 1, KeyUse: KeyRO | KeyAccess,
				Summary: "Returns the context of a key and all concurrent values, newest first.",
				Args:    []Arg{keyArg("key")},
				Op:      opVClockGet,
			},
			{
				Name: "set", Arity: -5, Flags: Write | DenyOOM, Since: ourVersion, Complexity: "O(1)",
				FirstKey: 2, LastKey: 2, Step: 1, KeyUse: KeyRW | KeyUpdate,
				Summary: "Replaces the values that the context covers, and returns the context extended by this write. An empty context covers nothing.",
				Args: []Arg{keyArg("key"), context, stringArg("value"), oneOf("expiration",
					integerArg("seconds").after("EX"), integerArg("milliseconds").after("PX"),
					timeArg("unix-time-seconds").after("EXAT"), timeArg("unix-time-milliseconds").after("PXAT"),
					tokenArg("keepttl", "KEEPTTL")).optional()},
				Op: &op.Op{Name: "vclock|set", Write: true, Run: runVClockSet, After: replySeen, HasContext: true},
			},
			{
				Name: "del", Arity: 4, Flags: Write, Since: ourVersion, Complexity: "O(1)",
				FirstKey: 2, LastKey: 2, Step: 1, KeyUse: KeyRW | KeyDelete,
				Summary: "Deletes the values that the context covers. Returns the context extended by this deletion.",
				Args:    []Arg{keyArg("key"), context},
				Op:      &op.Op{Name: "vclock|del", Write: true, Run: runVClockDel, After: replySeen, HasContext: true},
			},
			{
				Name: "info", Arity: 3, Flags: ReadOnly, Since: ourVersion,
				Complexity: "O(N) where N is the number of siblings",
				FirstKey:   2, LastKey: 2, Step: 1, KeyUse: KeyRO,
				Summary: "Describes all siblings of a key: node, time, clock, size and kind.",
				Args:    []Arg{keyArg("key")},
				Op:      &op.Op{Name: "vclock|info", Run: runVClockInfo},
			},
			{
				Name: "fence", Arity: 3, Flags: ReadOnly | Fast, Since: ourVersion, Complexity: "O(1)",
				FirstKey: 2, LastKey: 2, Step: 1, KeyUse: KeyRO | KeyAccess,
				Summary: "Returns the value of a strict key and its fencing number, which grows with each write.",
				Args:    []Arg{keyArg("key")},
				Op:      &op.Op{Name: "vclock|fence", Type: op.String, Run: runVClockFence},
			},
			{
				Name: "scan", Arity: -3, Flags: ReadOnly | NoScript | NoMulti, Since: "0.8.0",
				Complexity: "O(COUNT) for a call, O(N) to go through all N stored keys",
				Summary:    "Iterates like SCAN, and also over deleted and expired keys, which can have living siblings.",
				Args:       []Arg{integerArg("cursor"), patternArg("pattern").after("MATCH").optional(), integerArg("count").after("COUNT").optional()},
				Wait:       runVClockScan,
			},
			{
				Name: "compare", Arity: 4, Flags: Fast, Since: ourVersion, Complexity: "O(1)",
				Summary: "Compares two contexts of one key: equal, before, after or concurrent.",
				Args:    []Arg{context, stringArg("context")},
				Local:   runVClockCompare,
			},
			{
				Name: "help", Arity: 2, Flags: Loading | Stale, Since: ourVersion, Complexity: "O(1)",
				Summary: "Returns a description of the subcommands.",
				Local:   runVClockHelp,
			},
		},
	}
	inFamily(c, GroupKvstore, CatKeyspace)
	return c
}

func runVClockHelp(c *Ctx) {
	c.help("VCLOCK",
		"GET <key>", "    Return [context, [value ...]]: all siblings, newest first.",
		"    If the key does not exist, the context is nil and there are no values.",
		"SET <key> <context> <value> [EX <s>|PX <ms>|EXAT <ts>|PXAT <ms>|KEEPTTL]", "    Replace the values that the context covers. Return the context extended by this write.",
		"    An empty context covers nothing: the value becomes a sibling of all others.",
		"DEL <key> <context>", "    Delete the values that the context covers. Return the context extended by this deletion.",
		"INFO <key>", "    Return node, time, clock, size and kind of every sibling.",
		"FENCE <key>", "    Return [value, number] of a strict key, or nil. The number grows with each write.",
		"SCAN <cursor> [MATCH <pattern>] [COUNT <count>]", "    Like SCAN, but also return deleted and expired keys, which can have living siblings.",
		"COMPARE <context> <context>", "    Return equal, before, after or concurrent.")
}

// runVClockGet replies with [context, [value ...]]. Most collections have a context and no values.
var opVClockGet = &op.Op{Name: "vclock|get", Run: runVClockGet}

// noVersions begins the reply of VCLOCK GET in RESP2 for a key without a value.
const noVersions = "*2\r\n$-1\r\n"

func runVClockGet(c *op.Call) {
	values := siblingValues(nil, c)
	c.Out = redcon.AppendArray(c.Out, 2)
	if len(values) == 0 && !c.Type().IsCollection() {
		c.Out = resp.AppendNull(c.Out, c.Proto)
	} else {
		replyContext(c, &c.Object.Context)
	}
	c.Out = redcon.AppendArray(c.Out, len(values))
	for _, v := range values {
		c.Out = redcon.AppendBulk(c.Out, v)
	}
}

// siblingValues appends the live values of the key, newest first. All counter siblings, together
// with the sibling that they count from, form one value. That is the value that GET returns.
func siblingValues(dst [][]byte, c *op.Call) [][]byte {
	if c.Chunked() != nil {
		dst = append(dst, c.Text())
	}
	if versions := typeOf(c.Type()).versions; versions != nil {
		c.ReserveReply(c.Collection(c.Type()).Bytes())
		dst = append(dst, versions(c.Collection(c.Type()))...)
	}
	if c.Counter {
		dst = append(dst, c.Value)
	} else if s := c.Shown(); s != nil {
		dst = append(dst, s.Value)
	}
	for s := range c.Rivals() {
		dst = append(dst, s.Value)
	}
	return dst
}

// replySeen replies with the context after a write: the client's context plus the new event.
// Siblings outside of it are unknown to the client, so a later write with this context does not
// replace them.
func replySeen(c *op.Call) {
	if ctx := c.Context(); ctx != nil { // nil if the command was rejected
		replyContext(c, ctx)
	}
}

// replyContext replies with a context of the key, as a token.
func replyContext(c *op.Call, ctx *vclock.Context) {
	c.Out = redcon.AppendBulkString(c.Out, ctx.EncodeToken(c.ClusterID, ring.KeyHash(c.DB, c.Key)))
}

// parseContext parses a context of the key. If it is invalid, parseContext replies with an error.
func parseContext(c *op.Call, token []byte) (*vclock.Context, bool) {
	ctx := new(vclock.Context)
	if err := ctx.ParseToken(token, c.ClusterID, ring.KeyHash(c.DB, c.Key)); err != nil {
		replyError(c, "ERR "+err.Error())
		return nil, false
	}
	return ctx, true
}

func runVClockSet(c *op.Call) {
	var o setOptions
	if !o.parse(c.Args[5:], optKeepTTL|optsExpiry) {
		replyError(c, resp.ErrTextSyntax)
		return
	}
	deadline, ok := o.deadline(c.Now)
	if !ok {
		replyBadDeadline(c, o.expiry, "vclock|set")
		return
	}
	if o.has(optKeepTTL) {
		deadline = c.Deadline
	}
	ctx, ok := parseContext(c, c.Args[3])
	if !ok {
		return
	}
	setValue(c, c.Args[4], deadline)
	c.WithContext(ctx)
}

func runVClockDel(c *op.Call) {
	ctx, ok := parseContext(c, c.Args[3])
	if !ok {
		return
	}
	c.Remove()
	c.Notify(op.EventGeneric, "del")
	c.WithContext(ctx)
}

// runVClockFence replies with [value, number]. In the default mode two writers can get their numbers
// in any order, so such a key has none.
func runVClockFence(c *op.Call) {
	switch {
	case !c.Exists:
		c.Out = resp.AppendNull(c.Out, c.Proto)
	case c.Object.Term == 0 && !c.Strict():
		replyError(c, "ERR the key has no fencing number: it was not written in strict mode at a majority")
	default:
		c.Out = redcon.AppendBulk(redcon.AppendArray(c.Out, 2), c.Text())
		c.Out = redcon.AppendUint(c.Out, c.Fence())
	}
}

// runVClockInfo replies with a map for each sibling, newest first. It includes tombstones and
// expired siblings, because a context has to cover them too.
func runVClockInfo(c *op.Call) {
	siblings := c.Object.Siblings
	c.Out = redcon.AppendArray(c.Out, len(siblings))
	for i := len(siblings) - 1; i >= 0; i-- {
		s := &siblings[i]
		kind, size := s.Kind.String(), len(s.Value)
		if t := s.Edited(); t != op.None {
			kind, size = typeOf(t).name, c.Object.Collection.Summary.Counts[t]
		}
		c.Out = resp.AppendMapHeader(c.Out, c.Proto, 5)
		c.Out = redcon.AppendBulkString(c.Out, "node")
		c.Out = redcon.AppendBulkString(c.Out, incarnationText(s.Node))
		c.Out = redcon.AppendBulkString(c.Out, "time")
		c.Out = redcon.AppendInt(c.Out, s.Time.Millis())
		c.Out = redcon.AppendBulkString(c.Out, "clock")
		appendClock(c, s)
		c.Out = redcon.AppendBulkString(c.Out, "size")
		c.Out = redcon.AppendInt(c.Out, int64(size))
		c.Out = redcon.AppendBulkString(c.Out, "kind")
		c.Out = redcon.AppendBulkString(c.Out, kind)
	}
}

// appendClock appends a sibling's clock as [node, counter] pairs. The first pair is the sibling's
// own event; the others are the events that all siblings have seen. So the clocks of siblings from
// different nodes are concurrent. The counters are hybrid logical timestamps.
func appendClock(c *op.Call, s *vclock.Sibling) {
	pairs := []vclock.Dot{s.Dot}
	for _, e := range c.Object.Context.Entries {
		if e.Node != s.Node && !c.Object.Has(e) {
			pairs = append(pairs, e)
		}
	}
	c.Out = redcon.AppendArray(c.Out, len(pairs))
	for _, e := range pairs {
		c.Out = redcon.AppendArray(c.Out, 2)
		c.Out = redcon.AppendBulkString(c.Out, incarnationText(e.Node))
		c.Out = redcon.AppendInt(c.Out, int64(e.Time))
	}
}

func incarnationText(i vclock.Incarnation) string {
	const digits = 16
	text := strconv.FormatUint(uint64(i), 16)
	return "0000000000000000"[:digits-len(text)] + text
}

func runVClockCompare(c *Ctx) {
	var contexts [2]vclock.Context
	var keys [2]uint64
	var bound [2]bool
	for i := range contexts {
		token := c.Args[2+i]
		if len(token) == 0 {
			continue // an empty context, valid for any key
		}
		clusterID, key, err := contexts[i].DecodeToken(token)
		if err == nil {
			if r := c.Env.Topology.Ring(); r != nil && r.ClusterID != clusterID {
				err = vclock.ErrContextForeign
			}
		}
		if err != nil {
			c.Error("ERR " + err.Error())
			return
		}
		keys[i], bound[i] = key, true
	}
	if bound[0] && bound[1] && keys[0] != keys[1] {
		c.Error("ERR the contexts are of different keys")
		return
	}
	c.BulkString(vclock.CompareContexts(&contexts[0], &contexts[1]).String())
}
