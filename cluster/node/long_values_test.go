package node

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"time"

	"kvstore/cluster/backup/restore"
	"kvstore/cluster/vclock"
	"kvstore/storage/key"
	"kvstore/storage/vfs"
)

// Long values go to value tables whether or not the upgrade is final. A backup has these tables.
func TestLongValuesGoToValueTables(t *testing.T) {
	t.Parallel()
	var object vclock.Object
	if _, err := object.Update(vclock.Dot{Node: 1, Time: 1}, nil, vclock.Sibling{Kind: vclock.String, Value: make([]byte, longValue)}); err != nil {
		t.Fatal(err)
	}
	record, k := object.Append(nil), key.AppendUser(nil, 1, 0, []byte("long"))
	for _, isEarlier := range []bool{true, false} {
		o := aloneOptions(vfs.NewMem())
		o.Testing.Earlier = isEarlier
		n, err := Open(o)
		if err != nil {
			t.Fatal(err)
		}
		_, set := n.Storage.Set(k, record)
		_, own := n.Storage.Set(key.AppendSystem(nil, 0xfe, nil), record)
		_, backedUp := n.backUp(t, "/backup")
		if got := n.Storage.Metrics().Values.Entries; got != 1 {
			t.Errorf("before the upgrade: %v; value tables have %d records, want 1", isEarlier, got)
		}
		o.Dir = "restored"
		stopped := n.Shutdown(context.Background())
		_, restored := restore.FromDirectory(t.Context(), restore.Options{FS: o.Storage.FS, Backup: "/backup", Dir: o.Dir, Now: time.Now})
		n, err = Open(o)
		if err := errors.Join(set, own, backedUp, stopped, restored, err); err != nil {
			t.Fatal(err)
		}
		if got, _, err := n.Storage.Get(nil, k); errors.Join(err, n.Shutdown(context.Background())) != nil || !bytes.Equal(got, record) {
			t.Errorf("the restored record has %d bytes, %v", len(got), err)
		}
	}
}
