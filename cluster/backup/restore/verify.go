package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"

	"kvstore/cluster/backup"
	"kvstore/storage/offline"
	"kvstore/storage/vfs"
)

// Verify is a restore of all parts that discards their tables. It reads every file, and checks each block.
func Verify(ctx context.Context, s backup.Source) error {
	small, dirs := vfs.NewMem(), make(map[*backup.Manifest]string)
	for i, m := range s.Parts {
		dirs[m] = fmt.Sprintf("/%d/%s", i, path.Base("/"+m.Node))
		if err := small.MkdirAll(dirs[m]); err != nil {
			return err
		}
	}
	err := s.Read(ctx, backup.AllFiles, func(m *backup.Manifest, f backup.File, content io.Reader) error {
		if !f.IsTable() {
			return f.Save(small, dirs[m], content)
		}
		err := f.CheckStream(ctx, content)
		if errors.Is(err, backup.ErrCorrupt) {
			err = fmt.Errorf("node %s: %w", m.Node, err)
		}
		return err
	})
	for i := 0; err == nil && i < len(s.Parts); i++ {
		m := s.Parts[i]
		o := Options{FS: small, Backup: dirs[m], All: "verify", ClusterName: m.Cluster, Check: func(dir string) error {
			return cmp.Or(offline.CheckVersions(small, dir), m.CheckEngine(small, dir))
		}}
		if _, err = o.plan(m); err != nil {
			err = fmt.Errorf("node %s: %w", m.Node, err)
		}
	}
	return err
}
