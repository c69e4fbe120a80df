package node

import (
	"context"
	"fmt"
	"io"
	"path"

	"kvstore/cluster/node/backup"
	"kvstore/storage/offline"
	"kvstore/storage/vfs"
)

// tableTail is how much of a table's end Verify keeps. The footer there has the format.
const tableTail = 4 << 10

// Verify is a restore of all parts that discards their tables. It reads every file, and needs no disk.
func Verify(ctx context.Context, s backup.Source) error {
	small, dirs := vfs.NewMem(), make(map[*backup.Manifest]string)
	for i, m := range s.Parts {
		dirs[m] = fmt.Sprintf("/%d/%s", i, path.Base("/"+m.Node))
		if err := small.MkdirAll(dirs[m]); err != nil {
			return err
		}
	}
	err := s.Read(ctx, nil, func(m *backup.Manifest, f backup.File, content io.Reader) error {
		if f.IsTable() {
			return verifyTable(f, content)
		}
		return f.Save(small, dirs[m], content)
	})
	for i := 0; err == nil && i < len(s.Parts); i++ {
		m := s.Parts[i]
		o := RestoreOptions{FS: small, Backup: dirs[m], All: "verify", ClusterName: m.Cluster, Check: func(dir string) error { return offline.CheckVersions(small, dir) }}
		if _, err = o.plan(m); err != nil {
			err = fmt.Errorf("node %s: %w", m.Node, err)
		}
	}
	return err
}

func verifyTable(f backup.File, content io.Reader) error {
	if _, err := io.CopyN(io.Discard, content, max(f.Size-tableTail, 0)); err != nil {
		return err
	}
	tail := vfs.NewMem()
	if err := f.Save(tail, "/", content); err != nil {
		return err
	}
	return offline.CheckVersions(tail, "/")
}
