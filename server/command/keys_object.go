package command

import (
	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
	"kvstore/cluster/types/collection"
	"kvstore/resp"
)

// objectCommand returns OBJECT, which describes the internal representation of a value.
func objectCommand() *Command {
	sub := func(name, since, summary string, run func(c *op.Call)) *Command {
		return &Command{
			Name: name, Arity: 3, Flags: ReadOnly, Since: since, Complexity: "O(1)", Tips: []string{"nondeterministic_output"},
			Summary:  summary,
			FirstKey: 2, LastKey: 2, Step: 1, KeyUse: KeyRO,
			Args: []Arg{keyArg("key")},
			Op:   &op.Op{Name: "object|" + name, Outline: true, Run: ifExists(run)},
		}
	}
	freq := sub("freq", "4.0.0", "Returns 5, as Redis does for a new key. For one of the busiest keys it adds the estimated requests per second.", nil)
	freq.Op, freq.Wait, freq.WaitOps = nil, runObjectFrequency, []*op.Op{opFrequency}
	return &Command{
		Name: "object", Arity: -2, Since: "2.2.3", Complexity: "Depends on subcommand.",
		Summary: "A container for object introspection commands.",
		Sub: []*Command{
			sub("encoding", "2.2.3", "Returns the encoding that Redis would use for the value.", runObjectEncoding),
			freq,
			sub("idletime", "2.2.3", "Returns an error, as Redis does under an LFU policy, because kvstore does not record reads.", runObjectIdleTime),
			sub("refcount", "2.2.3", "Returns 1.", func(c *op.Call) { replyInt(c, 1) }),
			{
				Name: "help", Arity: 2, Flags: Loading | Stale, Since: "6.2.0", Complexity: "O(1)",
				Summary: "Returns a description of the subcommands.",
				Local: func(c *Ctx) {
					c.help("OBJECT",
						"ENCODING <key>", "    Return how Redis would encode the value of <key>.",
						"FREQ <key>", "    Return 5, plus the requests per second if <key> is among the busiest.",
						"IDLETIME <key>", "    Return an error, because reads are not recorded.",
						"REFCOUNT <key>", "    Return the number of references of the value, which is 1.")
				},
			},
		},
	}
}

// ifExists makes run reply nil if the key does not exist.
func ifExists(run func(c *op.Call)) func(c *op.Call) {
	return func(c *op.Call) {
		if !c.Exists {
			c.Out = resp.AppendNull(c.Out, c.Proto)
			return
		}
		run(c)
	}
}

// Redis keeps values up to these sizes in compact encodings, and scans such collections in one call.
const (
	maxEmbstr      = 44
	compactLength  = 128
	compactElement = 64
	compactList    = 8 << 10
	compactNumbers = 512
)

func runObjectEncoding(c *op.Call) {
	c.Out = redcon.AppendBulkString(c.Out, typeOf(c.Type()).encoding(c))
}

func stringEncoding(c *op.Call) string {
	if _, isNumber := resp.ParseInt64(c.Value); isNumber {
		return "int"
	} else if c.Chunked() == nil && len(c.Value) <= maxEmbstr {
		return "embstr"
	}
	return "raw"
}

// allOf reports whether the key has at most so many elements, and ok holds for each.
func allOf(c *op.Call, most int, ok func(e collection.Element) bool) bool {
	col := c.Collection(c.Type())
	if col.Len() > most {
		return false
	}
	for e := range col.Range(0, most, false) {
		if !ok(e) {
			return false
		}
	}
	return true
}

// compactOr returns the encoding of a type that has another one for large collections.
func compactOr(large string) func(c *op.Call) string {
	return func(c *op.Call) string {
		if allOf(c, compactLength, func(e collection.Element) bool { return max(len(e.Name), len(e.Value)) <= compactElement }) {
			return "listpack"
		}
		return large
	}
}

func hashEncoding(c *op.Call) string {
	encoding := compactOr("hashtable")(c)
	if encoding == "listpack" && hasExpiringFields(c) {
		return "listpackex"
	}
	return encoding
}

func setEncoding(c *op.Call) string {
	if allOf(c, compactNumbers, func(e collection.Element) bool { _, isNumber := resp.ParseInt64(e.Name); return isNumber }) {
		return "intset"
	}
	return compactOr("hashtable")(c)
}

func listEncoding(c *op.Call) string {
	size := 0
	if allOf(c, compactList, func(e collection.Element) bool { size += len(e.Value) + 2; return size < compactList }) {
		return "listpack"
	}
	return "quicklist"
}

// runObjectIdleTime refuses. The time since the last write would call a key idle that is read all the time.
func runObjectIdleTime(c *op.Call) {
	replyError(c, "ERR idle time not tracked: kvstore does not record reads; to remove unused keys, give them a TTL, or set cache.max_size")
}
