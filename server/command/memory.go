package command

import (
	"cmp"
	"context"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/tidwall/redcon"

	"kvstore/cluster/keyspace"
	"kvstore/cluster/op"
	"kvstore/resp"
)

// MemoryUses says what server.memory_budget is used for, in bytes.
type MemoryUses struct {
	Budget  int64
	Room    int64 // for all but the block cache, the memtables and the program
	IsShort bool  // a request had to wait in the last seconds
	Parts   []MemoryUse
}

// MemoryUse is a part of the used memory.
type MemoryUse struct {
	Name  string
	Bytes int64
}

func (e *Env) memoryUses() MemoryUses {
	if e.Memory == nil {
		return MemoryUses{}
	}
	return e.Memory()
}

// sum returns the bytes of some parts.
func (m MemoryUses) sum(names ...string) (bytes int64) {
	for _, p := range m.Parts {
		if slices.Contains(names, p.Name) {
			bytes += p.Bytes
		}
	}
	return bytes
}

// String lists the parts, the largest first.
func (m MemoryUses) String() string {
	var words []string
	for _, p := range slices.SortedStableFunc(slices.Values(m.Parts), func(a, b MemoryUse) int { return cmp.Compare(b.Bytes, a.Bytes) }) {
		words = append(words, p.Name+" "+humanSize(p.Bytes))
	}
	return strings.Join(words, ", ")
}

// memoryCommand returns MEMORY, which reports the memory of keys and of the node.
func memoryCommand() *Command {
	tips := []string{"nondeterministic_output", "request_policy:all_shards", "response_policy:special"}
	return &Command{
		Name: "memory", Arity: -2, Since: "4.0.0", Complexity: "Depends on subcommand.",
		Summary: "A container for memory diagnostics commands.",
		Sub: []*Command{
			{
				Name: "usage", Arity: -3, Flags: ReadOnly, Since: "4.0.0", Complexity: "O(N) where N is the length of the value",
				Summary:  "Returns the size of a key and its value on a replica in bytes, before compression.",
				FirstKey: 2, LastKey: 2, Step: 1, KeyUse: KeyRO,
				Args: []Arg{keyArg("key"), integerArg("count").after("SAMPLES").optional()},
				Op:   &op.Op{Name: "memory|usage", Run: runMemoryUsage},
			},
			{
				Name: "stats", Arity: 2, Since: "4.0.0", Complexity: "O(N) where N is the number of keys", Tips: tips,
				Summary: "Returns the memory usage of the node in bytes, and the number of keys.",
				Wait:    runMemoryStats,
			},
			{
				Name: "doctor", Arity: 2, Since: "4.0.0", Complexity: "O(N) where N is the number of client connections", Tips: tips,
				Summary: "Reports memory problems, and what the memory budget is used for.",
				Local:   runMemoryDoctor,
			},
			{
				Name: "purge", Arity: 2, Since: "4.0.0", Complexity: "O(N) where N is the size of the heap",
				Tips:    []string{"request_policy:all_shards", "response_policy:all_succeeded"},
				Summary: "Collects the garbage of this node, and returns free memory to the system. Caches stay.",
				Wait:    func(_ context.Context, c *Ctx) { debug.FreeOSMemory(); c.OK() },
			},
			{
				Name: "help", Arity: 2, Flags: Loading | Stale, Since: "4.0.0", Complexity: "O(1)",
				Summary: "Returns a description of the subcommands.",
				Local: func(c *Ctx) {
					c.help("MEMORY",
						"DOCTOR", "    Return memory problems reports.",
						"PURGE", "    Return free memory to the system.",
						"STATS", "    Return information about the memory usage of the server.",
						"USAGE <key> [SAMPLES <count>]", "    Return the bytes used by <key> and its value. <count> changes nothing.")
				},
			},
		},
	}
}

func runMemoryUsage(c *op.Call) {
	if options := c.Args[3:]; len(options) > 0 {
		if len(options) != 2 || !equalFold(options[0], "samples") {
			replyError(c, resp.ErrTextSyntax)
			return
		}
		switch n, ok := resp.ParseInt64(options[1]); {
		case !ok:
			replyError(c, resp.ErrTextNotInteger)
			return
		case n < 0:
			replyError(c, resp.ErrTextSyntax)
			return
		}
	}
	if !c.Exists {
		c.Out = resp.AppendNull(c.Out, c.Proto)
		return
	}
	c.Buf = c.Object.Append(c.Buf[:0])
	size := len(c.Key) + len(c.Buf)
	if c.Object.Paged() {
		size += c.Object.Collection.Summary.Bytes
	}
	replyInt(c, int64(size))
}

func runMemoryStats(ctx context.Context, c *Ctx) {
	counts, err := c.Env.Keys.CountAll(ctx, keyspace.Query{Slots: c.slots(), Levels: c.levels()})
	if err != nil {
		c.Err = err
		return
	}
	keys := int64(0)
	for _, n := range counts {
		keys += n.Living
	}
	fields := []MemoryUse{
		{"peak.allocated", peakMemory(resources())}, {"total.allocated", usedMemory()},
		{"clients.normal", clientMemory(c.Env.Clients.List())}, {"keys.count", keys}, {"allocator.resident", ResidentMemory()},
	}
	if uses := c.Env.memoryUses(); uses.Budget > 0 {
		fields = append(fields, MemoryUse{"budget.total", uses.Budget}, MemoryUse{"budget.room", uses.Room})
		for _, p := range uses.Parts {
			fields = append(fields, MemoryUse{"budget." + p.Name, p.Bytes})
		}
	}
	c.Map(len(fields))
	for _, f := range fields {
		c.Out = redcon.AppendBulkString(c.Out, f.Name)
		c.Int(f.Bytes)
	}
}

// clientMemory returns the number of bytes that the connections buffer.
func clientMemory(clients []ClientInfo) (bytes int64) {
	for i := range clients {
		bytes += int64(clients[i].QueryBytes + clients[i].OutputBytes)
	}
	return bytes
}

// The thresholds of Redis's MEMORY DOCTOR.
const (
	doctorPeak   = 1.5       // ratio of peak to current memory
	doctorClient = 200 << 10 // average bytes that a client buffers
)

func runMemoryDoctor(c *Ctx) {
	var found []string
	if peak, used := peakMemory(resources()), usedMemory(); float64(peak) > doctorPeak*float64(used) {
		found = append(found, " * Peak memory: In the past this instance used more than 150% the memory that is currently using: "+humanSize(peak)+", now "+humanSize(used)+".")
	}
	clients := c.Env.Clients.List()
	if bytes := clientMemory(clients); bytes > doctorClient*int64(len(clients)) {
		found = append(found, " * Big client buffers: The clients output buffers in this instance are greater than 200K per client (on average). CLIENT LIST shows them as qbuf and omem.")
	}
	uses := c.Env.memoryUses()
	if uses.IsShort {
		found = append(found, " * Short of memory: Large requests wait or are refused. Raise server.memory_budget, or send fewer of them at once.")
	}
	text := "Hi Sam, I can't find any memory issue in your instance. I can only account for what occurs on this base.\n"
	if len(found) > 0 {
		text = "Sam, I detected a few issues in this instance memory implants:\n\n" + strings.Join(found, "\n\n") + "\n"
	}
	if uses.Budget > 0 {
		text += "\nserver.memory_budget is " + humanSize(uses.Budget) + ". It is used for: " + uses.String() + ".\n"
	}
	c.Out = resp.AppendVerbatim(c.Out, c.Session.Proto, "txt", text)
}
