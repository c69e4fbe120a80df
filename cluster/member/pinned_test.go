package member

import (
	"fmt"
	"testing"

	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
	"kvstore/storage/key"
	"kvstore/storage/vfs"
	"kvstore/tests/pinned"
)

func TestPinnedSystemRecords(t *testing.T) {
	t.Parallel()
	p, n := pinned.Open(t), openOn(t, vfs.NewMem())
	n.View.Store(&ring.Ring{ClusterID: 3})
	n.rollback.heard[4] = trace{run: 7, at: 8}
	n.rollback.save(4)
	n.fence.save(4, rpc.Life{Incarnation: 9, Since: 10})
	must(t, n.Store.Scan(key.AppendSystem(nil, 0x47, nil), key.AppendSystem(nil, 0x4a, nil), func(k, value []byte) bool {
		p.Check(fmt.Sprintf("%x", k), value)
		return true
	}))
}

// Other nodes match these texts.
func TestPinned020Texts(t *testing.T) {
	p := pinned.Open(t)
	p.Check("holds data", []byte(errHoldsData.Error()))
	p.Check("removed automatically", []byte(ring.AutoRemoved))
}
