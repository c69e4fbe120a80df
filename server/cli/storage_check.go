package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"text/tabwriter"

	"kvstore/cluster/backup"
	"kvstore/storage"
	"kvstore/storage/offline"
	"kvstore/storage/plural"
	"kvstore/storage/vfs"
)

// runStorageCheck verifies the checksums of all files. It fails if one is damaged. It also verifies a backup.
func runStorageCheck(s *shell, args []string) error {
	v := newInvocation("storage")
	file := v.String("config", "", "")
	if err := v.parseUpTo(s, args, 1); err != nil {
		return err
	}
	dir, err := s.storageDir(v, *file)
	if err != nil {
		return err
	}
	if info, err := os.Stat(dir); err == nil && !info.IsDir() {
		return s.verifyPlain(dir)
	}
	table := tabwriter.NewWriter(s.stdout, 0, 0, 2, ' ', 0)
	var findings []error
	summary, err := offline.Check(vfs.OS{}, dir, func(f offline.File) {
		verdict := "ok"
		if len(f.Damage) > 0 {
			verdict = "DAMAGED"
		} else if f.Newer != nil {
			verdict = "NEWER"
		}
		fmt.Fprintf(table, "%s\t%s\t%d bytes\t%s\n", f.Name, verdict, f.Size, f.Text)
		for _, d := range f.Damage {
			findings = append(findings, d)
		}
		if f.Newer != nil {
			findings = append(findings, f.Newer)
		}
	})
	if flushed := table.Flush(); err == nil {
		err = flushed
	}
	if err != nil {
		return explainStorage(dir, err)
	}
	for _, f := range findings {
		fmt.Fprintln(s.stdout, f)
	}
	fmt.Fprintf(s.stdout, "%s, %d bytes verified, %d damaged\n", plural.Of(summary.Files, "file"), summary.Bytes, summary.Damaged)
	if summary.Lost > 0 {
		fmt.Fprintf(s.stdout, "%s lost records to earlier damage and will be filled from other replicas\n", plural.Of(summary.Lost, "key range"))
	}
	if summary.Newer > 0 {
		return fmt.Errorf("a newer kvstore wrote %s in %s; use that release", plural.Of(summary.Newer, "file"), dir)
	}
	if summary.Damaged > 0 {
		return fmt.Errorf("%s in %s; kvstore storage repair %s makes the directory usable again", plural.Of(summary.Damaged, "damaged file"), dir, dir)
	}
	if isUnusedBackup(dir) {
		return s.verifyPlain(dir)
	}
	return nil
}

// isUnusedBackup reports whether a directory is a backup in which no node has run. A node leaves a log.
func isUnusedBackup(dir string) bool {
	files, err := storage.ListFiles(vfs.OS{}, dir)
	_, missing := os.Stat(filepath.Join(dir, backup.Name))
	return err == nil && missing == nil && len(files.Logs) == 0
}
