package command

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"kvstore/cluster/op"
	"kvstore/server/rdb"
	"kvstore/storage/pieces"
)

const (
	// maxExport bounds the file of SYNC, which the node builds in memory.
	maxExport = 256 << 20
	// exportReads is the number of keys that SYNC reads at the same time.
	exportReads = 16

	textNoReplicas = "ERR Redis cannot replicate kvstore; only redis-cli --rdb is supported"
)

var errExportTooLarge = fmt.Errorf("the data exceeds the %d MiB that redis-cli --rdb can export; use kvstore backup, or SCAN and DUMP", maxExport>>20)

// exportCommands returns the commands of redis-cli --rdb.
func exportCommands() []*Command {
	e := exporter{&op.Op{Name: "export", Run: runExport}}
	return []*Command{
		{
			Name: "replconf", Arity: -1, Flags: Admin | NoScript | Loading | Stale | AllowBusy, Since: "3.0.0", Group: GroupServer, Complexity: "O(1)",
			Summary: "Prepares `SYNC`. Only the options of `redis-cli --rdb` are supported.", Local: runReplConf,
		},
		{
			Name: "sync", Arity: 1, Flags: Admin | NoScript | NoAsyncLoading | NoMulti, Since: "1.0.0", Group: GroupServer, Complexity: "O(N) in the size of the data",
			Summary: fmt.Sprintf("Returns all keys as a file of up to %d MiB for `redis-cli --rdb`. It reads them one by one, not from a snapshot.", maxExport>>20),
			Wait:    e.sync, WaitOps: []*op.Op{e.read},
		},
	}
}

func runReplConf(c *Ctx) {
	switch {
	case len(c.Args) == 3 && equalFold(c.Args[1], "capa"):
		c.OK()
	case len(c.Args) == 3 && equalFold(c.Args[1], "rdb-only"):
		c.Session.Exports = string(c.Args[2]) == "1"
		c.OK()
	default:
		c.Error(textNoReplicas)
	}
}

// runExport returns the record of the key in Args[0], or nothing. A record over maxExport is incomplete.
func runExport(c *op.Call) {
	if c.Exists {
		c.Out = appendDumpedValue(rdb.AppendKey(c.Out, typeOf(c.Type()).dump, c.Args[0], c.Deadline), c, maxExport)
	}
}

type exporter struct{ read *op.Op }

func (e exporter) sync(ctx context.Context, c *Ctx) {
	if !c.Session.Exports {
		c.Error(textNoReplicas)
		return
	}
	file := rdb.BeginFile()
	for db := range uint8(Databases) {
		if file, c.Err = e.appendDatabase(ctx, c, file, db); c.Err != nil {
			return
		}
	}
	file = rdb.EndFile(file)
	c.Out = pieces.Append(fmt.Appendf(c.Out, "$%d\r\n", len(file)), file) // no line break follows
	c.Session.Exports = false
}

func (e exporter) appendDatabase(ctx context.Context, c *Ctx, file []byte, db uint8) ([]byte, error) {
	file = rdb.AppendDatabase(file, int(db))
	for q := (ScanQuery{DB: db, Count: keysPage, Slots: c.slots(), Levels: c.levels()}); ; {
		page, err := c.Env.Cluster.Scan(ctx, q)
		if err != nil {
			return nil, err
		}
		for keys := range slices.Chunk(page.Keys, exportReads) {
			var records [exportReads][]byte
			var errs [exportReads]error
			var wg sync.WaitGroup
			for i, key := range keys {
				wg.Go(func() { records[i], errs[i] = c.Do(ctx, e.read, db, key, key) })
			}
			wg.Wait()
			for i, record := range records {
				if errs[i] != nil || len(file)+len(record) > maxExport {
					return nil, cmp.Or(errs[i], errExportTooLarge)
				}
				file = pieces.Append(file, record)
			}
		}
		if q.Cursor = page.Cursor; q.Cursor == 0 {
			return file, nil
		}
	}
}
