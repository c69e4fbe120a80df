package node

import (
	"context"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/key"
	"kvstore/storage/vfs"
)

// outage is a file system whose reads all fail for a time.
type outage struct {
	vfs.FS
	isOn atomic.Bool
}

func (o *outage) Open(name string) (vfs.File, error) {
	f, err := o.FS.Open(name)
	return outageFile{f, o}, err
}

func (o *outage) Create(name string) (vfs.File, error) {
	f, err := o.FS.Create(name)
	return outageFile{f, o}, err
}

type outageFile struct {
	vfs.File
	fs *outage
}

func (f outageFile) ReadAt(p []byte, offset int64) (int, error) {
	if f.fs.isOn.Load() {
		return 0, syscall.EIO
	}
	return f.File.ReadAt(p, offset)
}

// The device comes back with all its data, so the engine never marks a loss.
func TestKeyDeletedDuringAnOutageDoesNotCount(t *testing.T) {
	t.Parallel()
	fs := &outage{FS: vfs.NewMem()}
	n, err := Open(aloneOptions(fs))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Shutdown(context.Background()) })
	store := func(name []byte, kind vclock.Kind) {
		var o vclock.Object
		if _, err := o.Update(vclock.Dot{Node: 1, Time: hlc.FromTime(time.Now())}, nil, vclock.Sibling{Kind: kind}); err != nil {
			t.Fatal(err)
		}
		record := replica.Record{Key: key.AppendUser(nil, uint64(ring.TokenOf(0, name)), 0, name), Value: o.Append(nil)}
		if err := n.replica.Repair([]replica.Record{record}, 0); err != nil {
			t.Fatal(err)
		}
	}
	store([]byte("{a}goes"), vclock.String)
	store([]byte("{a}stays"), vclock.String)
	if err := n.db.Flush(); err != nil {
		t.Fatal(err)
	}
	fs.isOn.Store(true)
	store([]byte("{a}goes"), vclock.Tombstone)
	fs.isOn.Store(false)
	if n.db.Metrics().DamageFound == 0 {
		t.Fatal("no read has failed")
	}
	soon(t, "a count of one key", func() bool {
		keys, err := n.replica.Count(t.Context(), 0, 0, ring.Slots-1)
		return err == nil && keys.Living == 1
	})
}
