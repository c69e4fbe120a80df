package node

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"kvstore/storage/offline"
	"kvstore/storage/vfs"
	"kvstore/tests/need"
)

// The operator may accept the loss at once, or only after the node has run again.
func TestListGoesOnAfterAnOfflineRepair(t *testing.T) {
	need.Long(t)
	t.Parallel()
	for _, forgets := range [][]bool{{true}, {false, true}} {
		o := aloneOptions(vfs.OS{})
		o.Dir = t.TempDir()
		run := func(use func(n *Node)) {
			n, err := Open(o)
			if err != nil {
				t.Fatal(err)
			}
			use(n)
			if err := errors.Join(n.Storage.Flush(), n.Shutdown(context.Background())); err != nil {
				t.Fatal(err)
			}
		}
		run(func(n *Node) { n.onList(t, fillList, false) })
		tables, _ := filepath.Glob(filepath.Join(o.Dir, "*.sst"))
		table, err := os.ReadFile(tables[0])
		if err != nil {
			t.Fatal(err)
		}
		table[len(table)/2] ^= 1
		if err := os.WriteFile(tables[0], table, 0o600); err != nil {
			t.Fatal(err)
		}
		for _, forget := range forgets {
			if _, err := offline.Repair(t.Context(), vfs.OS{}, o.Dir, offline.Options{Forget: forget}); err != nil {
				t.Fatal(err)
			}
			run(func(n *Node) {
				if !forget {
					return
				}
				if left := bytes.Count(n.onList(t, readList, false).Out, []byte("\n")); left < listItems/2 || left >= listItems {
					t.Errorf("%d of %d items are left", left, listItems)
				}
			})
		}
	}
}
