package coordinator

import (
	"slices"
	"testing"

	"kvstore/cluster/replica"
)

func TestChangesOfAKeyKeepTheirOrder(t *testing.T) {
	var got []uint64
	c := &Coordinator{o: Options{Changed: func(c *Change) { got = append(got, c.Writer.Client) }}}
	first := c.beginChange(replica.Key{Token: 1}, Writer{Client: 1})
	refused := c.beginChange(replica.Key{Token: 1}, Writer{Client: 2})
	c.endChange(c.beginChange(replica.Key{Token: 1}, Writer{Client: 3}), true)
	c.endChange(c.beginChange(replica.Key{Token: 65}, Writer{Client: 4}), true)
	c.endChange(refused, false)
	c.endChange(first, true)
	if want := []uint64{4, 1, 3}; !slices.Equal(got, want) {
		t.Errorf("reported %v, want %v", got, want)
	}
}
