package node

import (
	"context"
	"encoding/binary"
	"strings"
	"testing"
	"time"

	"github.com/cespare/xxhash/v2"

	"kvstore/cluster/backup/restore"
	"kvstore/cluster/replica/datadir"
	"kvstore/storage/corrupt"
	"kvstore/storage/vfs"
)

// resum writes the hash of a file to its end.
func resum(b []byte) []byte {
	binary.BigEndian.PutUint64(b[len(b)-8:], xxhash.Sum64(b[:len(b)-8]))
	return b
}

// A node does not start in a directory with a file of a newer release, and a backup with such a
// file is not restored. Nothing is changed: above all, the vote for the next ring is not
// forgotten.
func TestNewerFilesAreLeftAlone(t *testing.T) {
	t.Parallel()
	disk := vfs.NewMem()
	n := openAloneOn(t, disk)
	if err := n.Backups.Start("/backup"); err != nil {
		t.Fatal(err)
	}
	soon(t, "the backup", func() bool { return !n.Backups.Last().Ended.IsZero() })
	if err := n.Backups.Last().Err; err != nil {
		t.Fatal(err)
	}
	if err := n.Shutdown(context.Background()); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		file   string
		change func([]byte) []byte
		want   string
	}{
		{datadir.IdentityName, func(b []byte) []byte { return []byte(strings.Replace(string(b), `"format": 12`, `"format": 13`, 1)) }, "format 13"},
		{datadir.ClockName, func(b []byte) []byte { return resum(append(b, make([]byte, 8)...)) }, "a form of 24 bytes"},
		{datadir.RingName, func(b []byte) []byte { b[len("kvring")] = 99; return resum(b) }, "ring of a newer version: 99"},
		{datadir.RegisterName, func(b []byte) []byte { b[0] = 2; return resum(b) }, "acceptor state of a newer version: 2"},
	} {
		t.Run(c.file, func(t *testing.T) {
			changed := disk.Clone()
			for _, dir := range []string{"data", "/backup"} {
				b, err := vfs.ReadFile(changed, dir+"/"+c.file)
				if dir == "/backup" && c.file == datadir.RegisterName {
					continue // a backup has none
				}
				if err != nil {
					t.Fatal(err)
				}
				if err := vfs.WriteFile(changed, dir+"/"+c.file, c.change(b)); err != nil {
					t.Fatal(err)
				}
			}
			before := changed.Clone()
			o := aloneOptions(changed)
			if n, err := Open(o); !corrupt.IsNewer(err) || !strings.Contains(err.Error(), c.want) {
				t.Errorf("Open: %v, want %s", err, c.want)
				if err == nil {
					n.Shutdown(context.Background())
				}
			}
			if c.file != datadir.RegisterName {
				_, err := restore.FromDirectory(t.Context(), restore.Options{FS: changed, Backup: "/backup", Dir: "/restored", Now: time.Now})
				if !corrupt.IsNewer(err) {
					t.Errorf("Restore: %v", err)
				}
				if there, _ := vfs.Exists(changed, "/restored"); there {
					t.Error("something was restored")
				}
			}
			names, err := before.List("data")
			if err != nil {
				t.Fatal(err)
			}
			for _, name := range names {
				was, err := vfs.ReadFile(before, "data/"+name)
				if err != nil {
					continue // a directory
				}
				if is, err := vfs.ReadFile(changed, "data/"+name); err != nil || string(is) != string(was) {
					t.Errorf("%s has changed: %v", name, err)
				}
			}
		})
	}
}
