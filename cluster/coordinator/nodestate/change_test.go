package nodestate

import (
	"slices"
	"testing"

	"kvstore/cluster/replica"
)

func TestChangesOfAKeyKeepTheirOrder(t *testing.T) {
	var got []uint64
	n := &Node{Options: Options{Changed: func(c *Change) { got = append(got, c.Writer.Client) }}}
	first := n.BeginChange(replica.Key{Token: 1}, Writer{Client: 1})
	refused := n.BeginChange(replica.Key{Token: 1}, Writer{Client: 2})
	n.EndChange(n.BeginChange(replica.Key{Token: 1}, Writer{Client: 3}), true)
	n.EndChange(n.BeginChange(replica.Key{Token: 65}, Writer{Client: 4}), true)
	n.EndChange(refused, false)
	n.EndChange(first, true)
	if want := []uint64{4, 1, 3}; !slices.Equal(got, want) {
		t.Errorf("reported %v, want %v", got, want)
	}
}
