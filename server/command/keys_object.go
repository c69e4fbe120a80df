package command

import (
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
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
			Op:   &op.Op{Name: "object|" + name, Run: ifExists(run)},
		}
	}
	freq := sub("freq", "4.0.0", "Returns the estimated requests per second for one of the busiest keys, and 0 for others.", nil)
	freq.Op, freq.Wait, freq.WaitOps = nil, runObjectFrequency, []*op.Op{opFrequency}
	return &Command{
		Name: "object", Arity: -2, Since: "2.2.3", Complexity: "Depends on subcommand.",
		Summary: "A container for object introspection commands.",
		Sub: []*Command{
			sub("encoding", "2.2.3", "Returns the encoding that Redis would use for the value.", runObjectEncoding),
			freq,
			sub("idletime", "2.2.3", "Returns the seconds since the last write of the key. Reads are not tracked.", runObjectIdleTime),
			sub("refcount", "2.2.3", "Returns 1.", func(c *op.Call) { replyInt(c, 1) }),
			{
				Name: "help", Arity: 2, Flags: Loading | Stale, Since: "6.2.0", Complexity: "O(1)",
				Summary: "Returns a description of the subcommands.",
				Local: func(c *Ctx) {
					c.help("OBJECT",
						"ENCODING <key>", "    Return how Redis would encode the value of <key>.",
						"FREQ <key>", "    Return the requests per second if <key> is among the busiest, else 0.",
						"IDLETIME <key>", "    Return the seconds since <key> was last written.",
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

// maxEmbstr is the largest string that Redis stores with the encoding embstr.
const maxEmbstr = 44

func runObjectEncoding(c *op.Call) {
	encoding := "raw"
	if c.Type().IsCollection() {
		encoding = collectionEncoding(c)
	} else if _, isNumber := resp.ParseInt64(c.Value); isNumber {
		encoding = "int"
	} else if len(c.Value) <= maxEmbstr {
		encoding = "embstr"
	}
	c.Out = redcon.AppendBulkString(c.Out, encoding)
}

func runObjectIdleTime(c *op.Call) {
	idle := time.Duration(c.Now-c.Object.Newest().Time.Millis()) * time.Millisecond
	replyInt(c, int64(max(idle, 0)/time.Second))
}
