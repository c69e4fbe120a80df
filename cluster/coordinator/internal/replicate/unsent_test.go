package replicate

import (
	"testing"

	"kvstore/cluster/ring"
)

func TestWriteTakesTheUnsentLinksOfItsKey(t *testing.T) {
	c := new(Coordinator)
	store := func(token ring.Token, link, want string) *Replication {
		t.Helper()
		r, borrowed := &Replication{c: c}, []byte(link)
		r.OfferLink(token, borrowed)
		if clear(borrowed); string(r.overtaken) != want {
			t.Errorf("the write of %q sends %q too, want %q", link, r.overtaken, want)
		}
		return r
	}
	first := store(1, "a", "")
	store(1+ring.Token(len(c.unsent)), "another key", "")
	second := store(1, "b", "a")
	third := store(1, "c", "ab")
	first.withdrawLinks()
	third.withdrawLinks()
	store(1, "d", "b").withdrawLinks()
	second.withdrawLinks()
	store(1, "e", "")
}
