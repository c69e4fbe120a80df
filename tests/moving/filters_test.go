package moving

import (
	"bytes"
	"path/filepath"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// Filters pass through an export, an import, a log, and a move. The large one needs pages and batches.
func TestFiltersMove(t *testing.T) {
	need.Long(t)
	t.Parallel()
	first, second, third := process.Single(t), process.Single(t), process.Single(t)
	from, file := dial(t, first.Client), filepath.Join(t.TempDir(), "dump.rdb")
	from.do("BF.INSERT", "small", "CAPACITY", 1, "ITEMS", "a", "b", "c", "d")
	from.do("BF.INSERT", "large", "CAPACITY", 4_000_000, "ITEMS", "a", "b")
	from.do("BF.RESERVE", "empty", "0.1", 5, "NONSCALING")
	from.do("PEXPIREAT", "large", far)
	kvstore(t, "", "export", "--from", first.Client, file).expect(t, 0)
	from.do("BF.ADD", "small", "e")
	writeFile(t, file, string(readFile(t, file))+process.Encode("BF.ADD", "small", "e"))
	kvstore(t, "", "import", file, "--to", second.Client).expect(t, 0, "bloom")
	kvstore(t, "", "move", "--scan", "--from", second.Client, "--to", third.Client).expect(t, 0)
	to := dial(t, third.Client)
	for _, key := range []string{"small", "large", "empty"} {
		if !bytes.Equal(to.do("DUMP", key).Text, from.do("DUMP", key).Text) || to.do("PEXPIRETIME", key).Int != from.do("PEXPIRETIME", key).Int {
			t.Errorf("%s has changed", key)
		}
	}
}
