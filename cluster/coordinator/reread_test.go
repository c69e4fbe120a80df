package coordinator

import (
	"bytes"
	"errors"
	"testing"

	"kvstore/cluster/op"
	"kvstore/cluster/owner/term"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
)

// A program that only reads goes to the leader unless the copies of a quorum count.
func TestRereadNeedsCopiesThatCount(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*term.State) error
		counts bool
	}{
		"a sound copy":          {func(*term.State) error { return nil }, true},
		"a copy without a vote": {func(s *term.State) error { s.Lose(); return nil }, false},
		"a late record": {func(s *term.State) error {
			late := &vclock.Object{Strict: vclock.Strict{Term: s.Promised(), Carried: 1}}
			return errors.Join(s.Raise(late.Term+1), s.Learn(late))
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			inStrictScene(t, func(s *txnScene) {
				s.expect(s.run(s.a, "set A1 x"), "OK,")
				s.expect(s.run(s.b, "set B1 y"), "OK,")
				if err := c.change(s.b.node.Options.Terms.Of(ring.TokenOf(0, []byte(s.tags.Replace("B1"))))); err != nil {
					t.Fatal(err)
				}
				before, r := s.a.node.Metrics.Transactions.Load(), &clientRequest{done: make(chan struct{})}
				r.Op, r.Owner, r.OnlyReads = op.Transaction, r, true
				r.Args = bytes.Split([]byte(s.tags.Replace("get A1; get B1")), []byte("; "))
				s.a.Submit(&r.Request)
				s.expect(r, "x,y,")
				if hasCounted := s.a.node.Metrics.Transactions.Load() == before; hasCounted != c.counts {
					t.Errorf("the copy has counted: %v", hasCounted)
				}
			})
		})
	}
}
