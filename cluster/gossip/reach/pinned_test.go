package reach

import (
	"testing"

	"kvstore/cluster/ring"
	"kvstore/tests/pinned"
)

func TestPinned020Owed(t *testing.T) {
	p := pinned.Open(t)
	m := &Monitor{o: Options{TellOwed: func(_ ring.NodeID, body []byte) { p.Check("list", body) }}}
	m.tell(1, []ring.NodeID{2, 3})
}
