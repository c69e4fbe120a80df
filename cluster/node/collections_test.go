package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"kvstore/cluster/backup/restore"
	"kvstore/cluster/op"
	"kvstore/cluster/replica/datadir"
	"kvstore/cluster/replica/engine"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
	"kvstore/cluster/types/collection"
	"kvstore/storage/key"
	"kvstore/storage/vfs"
	"kvstore/tests/need"
)

// listItems of 100 bytes make a reply of several pages.
const listItems = 6000

var (
	fillList = &op.Op{Name: "fill", Write: true, Type: op.List, Run: func(c *op.Call) {
		list := c.Replace(op.List)
		for i := range listItems {
			list.Push(false, fmt.Appendf(nil, "%099d\n", i))
		}
	}}
	readList = &op.Op{Name: "items", Run: func(c *op.Call) {
		c.Emit(0, c.Collection(op.List).Len(), false, func(out []byte, e collection.Element) []byte { return append(out, e.Value...) })
	}}
)

// onList runs an operation on the key "list" until it succeeds.
func (n *Node) onList(t *testing.T, operation *op.Op, paged bool) *op.Request {
	t.Helper()
	r := &op.Request{Op: operation, Key: []byte("list"), Args: [][]byte{[]byte("x")}, Paged: paged, Levels: op.Levels{Timeout: time.Minute}}
	soon(t, operation.Name, func() bool { return n.Requests.Do(t.Context(), r) == nil })
	return r
}

func (n *Node) pages(t *testing.T) (keys [][]byte) {
	if err := (engine.Store{DB: n.Storage}).ScanAll(nil, nil, func(k, _ []byte) bool {
		if key.IsPage(k) {
			keys = append(keys, bytes.Clone(k))
		}
		return true
	}); err != nil {
		t.Fatal(err)
	}
	return keys
}

// A list moves to new nodes, survives the loss of a page, and is read in pages from every node while
// it is replaced. Then its space comes back.
func TestLifeOfALargeList(t *testing.T) {
	need.Long(t)
	t.Parallel()
	f := newFlock(t)
	f.add().onList(t, fillList, false)
	want := f.nodes[0].onList(t, readList, false).Out
	for range 3 {
		f.add()
	}
	r := f.rest(4)
	for _, n := range f.nodes {
		if n.id.Node != r.Replicas(r.PartitionOf(ring.TokenOf(0, []byte("list"))))[0] {
			continue
		}
		if _, err := n.Storage.Delete(n.pages(t)[100]); err != nil {
			t.Fatal(err)
		}
		soon(t, "the fill", func() bool {
			if got := n.onList(t, readList, false).Out; !bytes.Equal(got, want) {
				t.Fatalf("a damaged replica answers with %d bytes, want %d", len(got), len(want))
			}
			return n.Repair.Metrics.Filled.Load() > 0
		})
	}
	var replies []*op.Request
	for _, n := range f.nodes {
		replies = append(replies, n.onList(t, readList, true))
	}
	f.nodes[0].onList(t, f.set, false)
	for i, r := range replies {
		soon(t, "the sweep", func() bool { return len(f.nodes[i].pages(t)) == 0 })
		for last := false; !last; {
			page, end, err := r.More.Next(t.Context())
			if r.Out, last = append(r.Out, page...), end; err != nil || len(page) > op.Large {
				t.Fatalf("a page of %d bytes, %v", len(page), err)
			}
		}
		if !bytes.Equal(r.Out, want) || len(want) != 100*listItems {
			t.Errorf("node %d answers with %d bytes, want %d", i, len(r.Out), len(want))
		}
	}
}

func TestNewClusterShutsOutOlderReleases(t *testing.T) {
	t.Parallel()
	fs := vfs.NewMem()
	for start := range 2 {
		n, err := Open(aloneOptions(fs))
		if err != nil {
			t.Fatal(err)
		}
		if !n.AllowsProtocol(rpc.Newest) {
			t.Errorf("start %d: %s", start, n.Upgrade.Status())
		}
		if start == 0 {
			n.onList(t, fillList, false)
			if err := n.Backups.Start("/backup"); err != nil {
				t.Fatal(err)
			}
			soon(t, "the backup", func() bool { return !n.Backups.Last().Ended.IsZero() })
		}
		if err := n.Shutdown(context.Background()); err != nil {
			t.Fatal(err)
		}
	}
	o := aloneOptions(fs)
	o.Dir = "restored"
	_, err := restore.FromDirectory(t.Context(), restore.Options{FS: fs, Backup: "/backup", Dir: o.Dir, Now: time.Now})
	n, opened := Open(o)
	if err := errors.Join(err, opened); err != nil {
		t.Fatal(err)
	}
	defer n.Shutdown(context.Background())
	if got := len(n.onList(t, readList, false).Out); got != 100*listItems {
		t.Errorf("the restored list has %d bytes", got)
	}
	for _, dir := range []string{"data", "/backup", o.Dir} {
		b, _ := vfs.ReadFile(fs, dir+"/"+datadir.IdentityName)
		if !strings.Contains(string(b), `"format": 12`) || strings.Contains(string(b), "incarnation") {
			t.Errorf("older releases would open %s: %s", dir, b)
		}
	}
}
