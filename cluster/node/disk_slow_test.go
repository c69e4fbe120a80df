package node

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/op"
	"kvstore/cluster/replica/datadir"
	"kvstore/storage"
	"kvstore/storage/vfs"
	"kvstore/tests/need"
)

// hung is a file system whose flushes of one file can be held up.
type hung struct {
	mu   sync.Mutex
	name string
	free chan struct{} // closed by release; nil while nothing hangs
}

func (h *hung) inject(op vfs.Op, name string) error {
	h.mu.Lock()
	free, hangs := h.free, h.name
	h.mu.Unlock()
	if op == vfs.OpSync && free != nil && strings.HasPrefix(filepath.Base(name), hangs) {
		<-free
	}
	return nil
}

func (h *hung) hang(name string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.name, h.free = name, make(chan struct{})
}

func (h *hung) release() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.free != nil {
		close(h.free)
		h.free = nil
	}
}

// A disk that does not take the bound of the clock only keeps a node from making write events.
// The node answers pings, reads, and writes that other nodes make. Other nodes make the writes
// of its clients until the disk is back.
func TestASlowFlushOfTheClockOnlyStopsWriteEvents(t *testing.T) {
	t.Parallel()
	put := &op.Op{Name: "put", Write: true, Depends: op.Never, Run: func(c *op.Call) { c.Put(c.Args[0], 0) }}
	get := &op.Op{Name: "get", Run: func(c *op.Call) { c.Out = append(c.Out, c.Value...) }}
	open := func(disk *hung, name string, join ...string) *Node {
		n, err := Open(Options{
			Dir: "data", Storage: storage.Options{FS: &vfs.Faulty{FS: vfs.NewMem(), Inject: disk.inject}, Logger: zerolog.Nop()}, Name: name,
			Gossip: "127.0.0.1:0", RPC: "127.0.0.1:0", Client: "127.0.0.1:2", Join: join, Partitions: 16,
			Testing: Testing{BootID: "boot"}, Ops: map[string]*op.Op{"put": put, "get": get}, Logger: zerolog.Nop(),
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			disk.release()
			if err := n.Shutdown(context.Background()); err != nil {
				t.Error(err)
			}
		})
		return n
	}
	disk := &hung{}
	n := open(&hung{}, "alone")
	m := open(disk, "beside", n.Members.Gossip().Self().Gossip)
	soon(t, "both to be connected", func() bool {
		return m.ring.Epoch() != 0 && m.ring.Epoch() == n.ring.Epoch() && m.rpc.Connected(n.id.Node)
	})
	key := []byte("key")
	write := func(at *Node) error {
		return at.Requests.Do(t.Context(), &op.Request{Op: put, Key: key, Args: [][]byte{key}, Levels: op.Levels{W: op.One, Timeout: time.Minute}})
	}
	soon(t, "a write", func() bool { return write(m) == nil })

	disk.hang(datadir.ClockName)
	refused := false
	for end := time.Now().Add(time.Minute); !refused && time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		_, err := m.clock.Now()
		refused = err != nil
	}
	if !refused {
		t.Fatal("the clock goes on without its bound")
	}
	for range 20 {
		r := &op.Request{Op: get, Key: key, Levels: op.Levels{R: op.All, Timeout: time.Minute}}
		if err := n.Requests.Do(t.Context(), r); err != nil || string(r.Out) != "key" {
			t.Fatalf("a read that needs it: %q, %v", r.Out, err)
		}
		if err := write(m); err != nil && !errors.Is(err, op.ErrSlow) {
			t.Fatalf("a write of its clients: %v", err)
		}
	}
	if _, err := m.clock.Now(); err == nil {
		t.Error("the bound was written meanwhile")
	}
	disk.release()
	soon(t, "writes", func() bool { _, err := m.clock.Now(); return err == nil && write(m) == nil })
}

// A node reports that its log is not flushed in time. Only its judges can act on that.
func TestNodeReportsASlowDisk(t *testing.T) {
	t.Parallel()
	disk := &hung{}
	n := openAloneOn(t, &vfs.Faulty{FS: vfs.NewMem(), Inject: disk.inject})
	t.Cleanup(disk.release)
	soon(t, "it to be settled", func() bool { return n.Coordination.Unsettled() == 0 })
	disk.hang("0") // as the names of logs begin
	n.put(t, 0, "key", nil)
	soon(t, "it to find its disk slow", n.Load.SlowDisk)
	if waits := n.report().Disk; waits < time.Second || n.Coordination.Unsettled() > 0 {
		t.Errorf("it reports a wait of %v, and has %d unsettled partitions", waits, n.Coordination.Unsettled())
	}
	disk.release()
	soon(t, "it to find its disk well", func() bool { return !n.Load.SlowDisk() })
}

// Nodes whose promises take more than a second to flush found a cluster, and add a node.
func TestSlowDisksFoundAndChangeARing(t *testing.T) {
	need.Long(t)
	t.Parallel()
	slow := func(op vfs.Op, name string) error {
		file, _, _ := strings.Cut(filepath.Base(name), ".")
		if op == vfs.OpSync && slices.Contains([]string{datadir.PromiseName, "frozen", datadir.RegisterName}, file) {
			time.Sleep(1100 * time.Millisecond)
		}
		return nil
	}
	o := namedNodes(t, 2)
	f := &fleet{t: t, nodes: make([]*Node, len(o)), o: o}
	for i := range o {
		o[i].Storage.FS = &vfs.Faulty{FS: vfs.NewMem(), Inject: slow}
		f.open(i)
		t.Cleanup(func() { f.shut(i) })
	}
	soon(t, "one cluster", f.whole)
	openBeside(t, f.nodes[0])
}
