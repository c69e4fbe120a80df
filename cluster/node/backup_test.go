package node

import (
	"context"
	"errors"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"kvstore/cluster/backup/restore"
	"kvstore/cluster/ring"
	"kvstore/storage/key"
	"kvstore/storage/vfs"
)

// Shutdown ends a backup that has to copy files.
func TestShutdownEndsABackupThatCopies(t *testing.T) {
	t.Parallel()
	const dir, values = "/backup", 12
	var n *Node
	var writes atomic.Int64
	copying := make(chan struct{})
	disk := &vfs.Faulty{FS: vfs.NewMem(), Inject: func(op vfs.Op, name string) error {
		switch {
		case op == vfs.OpLink:
			return errors.ErrUnsupported
		case op == vfs.OpWrite && filepath.Dir(name) == dir && strings.HasSuffix(name, ".sst"):
			if writes.Add(1) == 1 {
				close(copying)
			}
			<-n.work.Done() // the disk is slow
		}
		return nil
	}}
	n = openAloneOn(t, disk)
	noise := rand.NewChaCha8([32]byte{})
	for i := range byte(values) {
		value := make([]byte, 1<<20)
		_, _ = noise.Read(value) // it never fails
		if _, err := n.Storage.Set(key.AppendUser(nil, uint64(i), 0, []byte{i}), value); err != nil {
			t.Fatal(err)
		}
	}
	if err := n.Backups.Start(dir); err != nil {
		t.Fatal(err)
	}
	<-copying
	if err := n.Shutdown(context.Background()); err != nil {
		t.Fatal(err)
	}
	b := n.Backups.Last()
	if b.Err == nil || b.Err.Error() != "the node was shut down meanwhile" {
		t.Errorf("the backup ended with %v", b.Err)
	}
	if all := int64(values << 20 / (32 << 10)); writes.Load() > all/2 {
		t.Errorf("%d of about %d writes were made", writes.Load(), all)
	}
	if left, err := vfs.Exists(disk, dir); left || err != nil {
		t.Errorf("it is there: %v, %v", left, err)
	}
}

// The only voter of a cluster is restored as a new cluster. Members that still wait for data
// would not be let in, so the operator has to ask for it then.
func TestAnOnlyVoterIsRestored(t *testing.T) {
	t.Parallel()
	for _, waits := range []bool{false, true} {
		n := openAlone(t)
		if waits {
			m := n.Self()
			m.ID, m.Name, m.Incarnation = m.ID+1, "another", m.Incarnation+1
			r, err := ring.Join(n.Ring(), m, false)
			if err != nil {
				t.Fatal(err)
			}
			n.ring.Store(r)
		}
		if err := n.Backups.Start("/backup"); err != nil {
			t.Fatal(err)
		}
		soon(t, "the backup to end", func() bool { return !n.Backups.Last().Ended.IsZero() })
		o := restore.Options{FS: n.dir.FS, Backup: "/backup", Dir: "/restored", ClusterName: "again", Now: time.Now}
		if waits {
			if _, err := restore.FromDirectory(t.Context(), o); err == nil || !strings.Contains(err.Error(), "another still wait for a part") {
				t.Fatalf("restored beside one that waits: %v", err)
			}
			o.All = "monday"
		}
		if out, err := restore.FromDirectory(t.Context(), o); err != nil || !out.Whole || out.ClusterID == n.Ring().ClusterID {
			t.Errorf("beside one that waits %v: %+v, %v", waits, out, err)
		}
	}
}
