package command

import (
	"context"
	"crypto/rand"
	"fmt"

	"kvstore/cluster/op"
	"kvstore/server/rdb"
	"kvstore/storage/pieces"
)

const (
	// maxExport bounds the file for a client that needs its length first.
	maxExport = 256 << 20

	textNoReplicas = "ERR Redis cannot replicate kvstore; use kvstore export or redis-cli --rdb"
	textNoMaster   = "ERR kvstore is no replica; to follow a running Redis, use kvstore move --from URL --to HOST:PORT"
)

var errExportTooLarge = fmt.Errorf("the data exceeds the %d MiB that a client without REPLCONF capa eof can get; use kvstore export", maxExport>>20)

// exportCommands returns the commands of redis-cli --rdb.
func exportCommands() []*Command {
	return []*Command{
		{
			Name: "replconf", Arity: -1, Flags: Admin | NoScript | Loading | Stale | AllowBusy, Since: "3.0.0", Group: GroupServer, Complexity: "O(1)",
			Summary: "Prepares `SYNC`. Only the options of `redis-cli --rdb` are supported, and `capa valkey` for a file that only Valkey loads.", Local: runReplConf,
		},
		{
			Name: "sync", Arity: 1, Flags: Admin | NoScript | NoAsyncLoading | NoMulti, Since: "1.0.0", Group: GroupServer, Complexity: "O(N) in the size of the data",
			Summary: "Streams all keys and functions as a file for `redis-cli --rdb` and `kvstore export`. It has the strict databases at one moment.",
			Wait:    runSync, WaitOps: []*op.Op{opsExport[rdb.Redis], opsExport[rdb.Valkey], opExportFields, opExportFilter},
		},
		{
			Name: "psync", Arity: -3, Flags: Admin | NoScript | NoAsyncLoading | NoMulti, Since: "2.8.0", Group: GroupServer, Complexity: "O(1)",
			Summary: "Always fails, because the writes of a cluster have no single order. Use `kvstore export`.",
			Args:    []Arg{stringArg("replicationid"), integerArg("offset")}, Local: func(c *Ctx) { c.Error(textNoReplicas) },
		},
		replicaOfCommand("replicaof", "5.0.0"),
		replicaOfCommand("slaveof", "1.0.0"),
	}
}

func replicaOfCommand(name, since string) *Command {
	return &Command{
		Name: name, Arity: 3, Flags: Admin | NoScript | Stale | NoAsyncLoading, Since: since, Group: GroupServer, Complexity: "O(1)",
		Summary: "Accepts only `NO ONE`. To follow a running Redis, use `kvstore move`.",
		Args:    []Arg{stringArg("host"), integerArg("port")},
		Local: func(c *Ctx) {
			if equalFold(c.Args[1], "no") && equalFold(c.Args[2], "one") {
				c.OK()
			} else {
				c.Error(textNoMaster)
			}
		},
	}
}

func runReplConf(c *Ctx) {
	switch {
	case len(c.Args) == 3 && equalFold(c.Args[1], "capa"):
		c.Session.TakesMarks = c.Session.TakesMarks || equalFold(c.Args[2], "eof")
		if equalFold(c.Args[2], "valkey") {
			c.Session.Dialect = rdb.Valkey
		}
		c.OK()
	case len(c.Args) == 3 && equalFold(c.Args[1], "rdb-only"):
		c.Session.Exports = string(c.Args[2]) == "1"
		c.OK()
	default:
		c.Error(textNoReplicas)
	}
}

// opsExport are the operations that export a key, by dialect.
var opsExport = [...]*op.Op{
	rdb.Redis:  {Name: "export", Run: func(c *op.Call) { runExport(c, rdb.Redis) }},
	rdb.Valkey: {Name: "export-valkey", Run: func(c *op.Call) { runExport(c, rdb.Valkey) }},
}

// runExport returns the record of the key in Args[0], or nothing. That of a collection is incomplete
// above maxExport, or above exportPage if there is a second argument. A long chunked string or filter then has no value.
func runExport(c *op.Call, d rdb.Dialect) {
	limit := maxExport
	if len(c.Args) > 1 {
		limit = exportPage
	}
	if !c.Exists || refusesCopy(c) {
		return
	}
	c.Out = rdb.AppendKey(c.Out, dumpType(c, d), c.Args[0], c.Deadline)
	if isPaged := len(c.Args) > 1 && unpackedSize(c) > limit; !isPaged {
		c.Out = appendDumpedValue(c.Out, c, d, limit)
	}
	if c.Type() == op.Stream && len(c.Args) > 1 && len(c.Out) > limit { // writeLarge goes by the plain type
		copy(c.Out, rdb.AppendKey(nil, rdb.Stream, c.Args[0], c.Deadline))
	}
}

func runSync(ctx context.Context, c *Ctx) {
	if !c.Session.Exports {
		c.Error(textNoReplicas)
		return
	}
	c.Session.Exports = false
	file, err := newExportFile(ctx, c, c.Session.Dialect)
	if c.Err = err; err != nil {
		return
	}
	if c.Session.TakesMarks {
		const markSize = 40
		pages := &exportPages{file: file, mark: []byte(rand.Text() + rand.Text())[:markSize], parts: make(chan exportPart)}
		pages.closed, pages.stop = context.WithCancel(context.Background())
		context.AfterFunc(pages.closed, file.close)
		c.Out, c.More = fmt.Appendf(c.Out, "$EOF:%s\r\n", pages.mark), pages
		return
	}
	defer file.close()
	var whole []byte
	file.send = func(part []byte) error {
		if whole = pieces.Append(whole, part); len(whole) > maxExport {
			return errExportTooLarge
		}
		return nil
	}
	var end []byte
	end, c.Err = file.write(ctx, nil)
	c.Out = append(pieces.Append(fmt.Appendf(c.Out, "$%d\r\n", len(whole)+len(end)), whole), end...) // no line break follows
}
