package moving

import (
	"path/filepath"
	"strings"
	"testing"

	"kvstore/server/rdb"
	"kvstore/tests/need"
	"kvstore/tests/process"
)

// Documents pass through an export, an import, a log, and DUMP.
func TestDocumentsMove(t *testing.T) {
	need.Long(t)
	t.Parallel()
	first, second := process.Single(t), process.Single(t)
	from, to, dir := dial(t, first.Client), dial(t, second.Client), t.TempDir()
	from.do("JSON.MSET", "small", "$", `{"b":1.0,"a":[]}`, "large", "$", `["`+strings.Repeat("x", 5<<20)+`"]`)
	from.do("RESTORE", "restored", far, string(from.do("DUMP", "small").Text), "ABSTTL")
	file := filepath.Join(dir, "dump.rdb")
	kvstore(t, "", "export", "--from", first.Client, file).expect(t, 0)
	log := ""
	for _, call := range [][]string{{"JSON.ARRAPPEND", "small", "a", "1"}, {"JSON.MSET", "new", "$", "1", "restored", "b", "2"}} {
		if _, err := from.Do(call...); err != nil {
			t.Fatal(err)
		}
		log += process.Encode(call...)
	}
	kvstore(t, "", "import", writeFile(t, file, string(readFile(t, file))+log), "--to", second.Client).expect(t, 0, "json")
	expectEqual(t, to, from)
}

func TestImportReportsWhatItCannotKeep(t *testing.T) {
	need.Long(t)
	t.Parallel()
	node, dir := process.Single(t), t.TempDir()
	document := func(text string) string {
		return string(rdb.Seal(rdb.AppendModule([]byte{byte(rdb.Module)}, rdb.JSON, []byte(text))))
	}
	log := process.Encode("RESTORE", "rounded", "0", document("[123456789012345678901234]")) + process.Encode("RESTORE", "exact", "0", document("[1.50]")) +
		process.Encode("JSON.SET", "cleared", "$", "[1]") + process.Encode("JSON.CLEAR", "cleared")
	done := kvstore(t, dir, "import", writeFile(t, filepath.Join(dir, "log.aof"), log), "--to", node.Client, "--accept=values")
	done.expect(t, 0, "rounded to 64 bits (1):\n    \"rounded\"", `keys written by JSON.CLEAR (1): "cleared"`)
}
