package migrate

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/ring"
	"kvstore/server/rdb"
)

// snapshotOf returns an RDB file in which some databases have the same strings.
func snapshotOf(keys int, dbs ...int) string {
	file := []byte("REDIS0009")
	for _, db := range dbs {
		file = rdb.AppendDatabase(file, db)
		for i := range keys {
			file = rdb.AppendString(rdb.AppendKey(file, rdb.String, fmt.Append(nil, "k", i), int64(i%2)<<42), []byte("value"))
		}
	}
	return string(new(rdb.Output).End(file))
}

// check reads a directory with these files as `kvstore import --check` does. A single file is named itself.
func check(t *testing.T, files map[string]string, skip bool) (string, error) {
	dir := t.TempDir()
	path := dir
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if len(files) == 1 {
			path = filepath.Join(dir, name)
		}
	}
	var text strings.Builder
	err := Import(t.Context(), ImportOptions{Path: path, Check: true, Skip: skip, Has: func(name string) bool { return name != "pfadd" },
		Output: Output{Text: &text, Progress: io.Discard}})
	return text.String(), err
}

func TestImportReadsAllBeforeItWrites(t *testing.T) {
	type files = map[string]string
	dump, log := snapshotOf(4, 0, 3), encode("SET a 1; INCR a")
	cut := log[:len(log)-3]
	const manifest = "file 1.aof seq 1 type i\nfile old.aof seq 1 type h\nfile base.rdb seq 1 type b\nfile 2.aof seq 2 type i\n"
	for name, c := range map[string]struct {
		files      files
		skip       bool
		says, fail string
	}{
		"a snapshot":                {files: files{"f": dump}, says: "8 keys, 4 with a TTL"},
		"a newer snapshot":          {files: files{"f": "REDIS0070" + dump[9:len(dump)-8] + string(make([]byte, 8))}, says: "8 keys, 4 with a TTL"},
		"a snapshot before a log":   {files: files{"f": dump + log}, says: "2 commands to replay"},
		"a directory":               {files: files{"a.manifest": manifest, "base.rdb": dump, "1.aof": log, "2.aof": log}, says: "4 commands to replay"},
		"a cut last command":        {files: files{"f": cut}, says: "dropped an unfinished last command"},
		"a transaction without end": {files: files{"f": encode("SET a 1; MULTI; INCR a")}, says: "1 command to replay"},
		"what is skipped":           {files: files{"f": snapshotOf(1, 0, 253)}, skip: true, says: "left out:\n  keys in databases above 252 (1)"},
		"a key that is replaced":    {files: files{"f": encode("PFADD a 1; SET a 1")}, says: "2 commands to replay"},

		"a cut snapshot":          {files: files{"f": dump[:len(dump)-20]}, fail: rdb.ErrCut.Error()},
		"a damaged snapshot":      {files: files{"f": strings.Replace(dump, "value", "valve", 1)}, fail: "checksum"},
		"an unknown record":       {files: files{"f": "REDIS0070\x60" + dump[9:]}, skip: true, fail: "move --scan"},
		"another file":            {files: files{"f": "port 6379\n"}, fail: "neither an RDB file nor an append-only file"},
		"a cut log in the middle": {files: files{"a.manifest": manifest, "base.rdb": dump, "1.aof": cut, "2.aof": log}, fail: "1.aof: at offset"},
		"a missing log":           {files: files{"a.manifest": manifest, "base.rdb": dump, "1.aof": log}, fail: "2.aof"},
		"two manifests":           {files: files{"a.manifest": manifest, "b.manifest": manifest}, fail: "has 2 manifests"},
		"a file outside":          {files: files{"a.manifest": "file ../f seq 1 type i\n"}, fail: "line 1 names no file of this directory"},
		"a high database":         {files: files{"f": snapshotOf(1, 0, 253)}, fail: "databases above 252"},
		"a copy of a refused key": {files: files{"f": encode("PFADD a 1; COPY a b; DEL a")}, fail: `which kvstore lacks (1): "b"`},
		"an unknown payload":      {files: files{"f": encode("SET a 1; RESTORE b 0 \x60\x01a\x10" + string(make([]byte, 9)))}, fail: `unknown encoding (1): "b"`},
	} {
		text, err := check(t, c.files, c.skip)
		if (err != nil) != (c.fail != "") || !strings.Contains(fmt.Sprint(err), c.fail) || !strings.Contains(text, c.says) {
			t.Errorf("%s: %v\n%s", name, err, text)
		}
	}
}

func TestBatchesHaveEachKeyOnceInTheOrderOfTokens(t *testing.T) {
	const keys = 2*batchKeys + 1
	file := snapshotOf(keys, 0, 253, 3)
	from, tokens := snapshot{file: bytes.NewReader([]byte(file)), size: int64(len(file))}, map[int][]ring.Token{}
	err := from.batches(func(b batch) bool {
		if len(b.values) > batchKeys {
			t.Errorf("a batch of %d keys", len(b.values))
		}
		for _, v := range b.values {
			tokens[b.db] = append(tokens[b.db], ring.TokenOf(uint8(b.db), v.name))
		}
		return true
	})
	if err != nil || len(tokens) != 2 {
		t.Fatalf("%d databases, %v", len(tokens), err)
	}
	for db, got := range tokens {
		var want []ring.Token
		for i := range keys {
			want = append(want, ring.TokenOf(uint8(db), fmt.Append(nil, "k", i)))
		}
		if slices.Sort(want); !slices.Equal(got, want) {
			t.Errorf("database %d has other keys, or another order", db)
		}
	}
	calls := 0
	if err := from.batches(func(batch) bool { calls++; return false }); err != nil || calls != 1 {
		t.Errorf("%d batches after the first was refused, %v", calls-1, err)
	}
}

func TestLoadKeepsBatchesUnderWay(t *testing.T) {
	for name, c := range map[string]struct{ keys, size, loads, want int }{
		"short values": {2 * loadConnections * batchKeys, 1, 1, loadConnections},
		"long values":  {6 * loadConnections, loadBatchBytes / 4, 1, loadConnections},
		"huge values":  {3, windowBytes, 1, 2},
		"many masters": {2 * loadConnections * batchKeys, 1, 100, 2},
	} {
		t.Run(name, func(t *testing.T) {
			defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
			file, text := rdb.AppendDatabase([]byte("REDIS0009"), 0), make([]byte, c.size)
			for i := range c.keys {
				file = rdb.AppendString(rdb.AppendKey(file, rdb.String, fmt.Append(nil, "k", i), 0), text)
			}
			file = new(rdb.Output).End(file)
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithCancel(t.Context())
				defer time.Sleep(time.Minute) // so the loads can end
				defer cancel()
				var underWay atomic.Int64
				go func() { // ends with ctx, before it connects
					from := snapshot{file: bytes.NewReader(file), size: int64(len(file))}
					_ = new(target).session(ctx).load(from, c.loads, nil, func(batch) {
						underWay.Add(1)
						<-ctx.Done()
						time.Sleep(time.Second) // until the contexts of the connections have ended too
					})
				}()
				if synctest.Wait(); underWay.Load() != int64(c.want) {
					t.Errorf("%d batches are under way, want %d", underWay.Load(), c.want)
				}
			})
		})
	}
}
