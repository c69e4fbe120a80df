package manifest

import (
	"path/filepath"
	"testing"

	"kvstore/storage/vfs"
)

// A file system may persist the changes of a directory in any order. A crash of vfs.Mem keeps their order, so
// this test looks at the calls.
func TestNameIsDurableBeforeCurrentHasIt(t *testing.T) {
	var isCreated, isDurable, isCurrent bool
	disk := &vfs.Faulty{FS: vfs.NewMem(), Inject: func(op vfs.Op, name string) error {
		switch base := filepath.Base(name); {
		case op == vfs.OpCreate && base == Name(1):
			isCreated = true
		case op == vfs.OpSyncDir && !isCurrent:
			isDurable = isCreated
		case op == vfs.OpRename && base == CurrentName:
			isCurrent = true
		}
		return nil
	}}
	if err := disk.MkdirAll("/db"); err != nil {
		t.Fatal(err)
	}
	l, err := Create(disk, "/db", 1, NewState())
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if !isCurrent || !isDurable {
		t.Errorf("CURRENT was replaced: %v; after a sync of the manifest's name: %v", isCurrent, isDurable)
	}
}
