package daemon

import (
	"fmt"
	"testing"
	"unicode"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/server/console"
)

func TestQuorumsAfterFailures(t *testing.T) {
	const all = 64 // partitions
	at := func(mode op.Mode, r, w op.Level) op.Levels { return op.Levels{Mode: mode, R: r, W: w} }
	strict, sloppy := at(op.Strict, op.Quorum, op.Quorum), at(op.Sloppy, op.Quorum, op.Quorum)
	local, each := at(op.Sloppy, op.LocalQuorum, op.LocalQuorum), at(op.Sloppy, op.LocalQuorum, op.EachQuorum)
	spare, last, lost := console.Quorums{}, console.Quorums{Tight: all, HangsOnOne: true}, console.Quorums{Lost: all}
	for _, c := range []struct {
		name   string
		nodes  string // a letter is the data centre of a node, and a capital says that the node is down
		levels op.Levels
		want   console.Quorums
	}{
		{"a single node", "e", strict, last},
		{"all up", "eee", strict, spare},
		{"one of three down", "eeE", strict, last},
		{"two of three down", "eEE", strict, lost},
		{"three nodes have no fallback", "eEE", sloppy, lost},
		{"the level one", "eEE", at(op.Sloppy, op.One, op.One), last},
		{"strict keys need a majority", "eEE", at(op.Strict, op.One, op.One), lost},
		{"writes at all", "eeE", at(op.Strict, op.One, op.All), lost},
		{"one of four down", "eeeE", strict, console.Quorums{Tight: all * 3 / 4}},
		{"fallbacks count", "eeeEE", sloppy, spare},
		{"the last fallback", "eeEEE", sloppy, last},
		{"the other data centre is down", "eeeWWW", local, spare},
		{"the own data centre is short", "eeEwww", local, last},
		{"writes need the other data centre", "eeewWW", each, lost},
	} {
		count := quorumCount{levels: c.levels, home: "e", up: map[ring.NodeID]bool{}}
		options := ring.Options{ClusterID: 1, Partitions: all}
		var members []ring.Member
		for i, letter := range c.nodes {
			m := ring.Member{ID: ring.NodeID(i + 1), Name: fmt.Sprint("n", i), DC: string(unicode.ToLower(letter)), Rack: "r", Weight: 1}
			if members, count.up[m.ID] = append(members, m), unicode.IsLower(letter); m.DC == "w" {
				options.PerDC = []ring.DCReplicas{{DC: "e", N: 3}, {DC: "w", N: 3}}
			}
		}
		var err error
		if count.ring, _, err = ring.Build(nil, members, options); err != nil {
			t.Fatal(err)
		}
		if got := count.quorums(); got != c.want {
			t.Errorf("%s: got %+v, want %+v", c.name, got, c.want)
		}
		copies := map[op.Levels]int{sloppy: 2, local: 2, each: 2, at(op.Sloppy, op.One, op.One): 1}[c.levels]
		if got := count.sloppyCopies(); got != copies {
			t.Errorf("%s: a sloppy write has %d copies, want %d", c.name, got, copies)
		}
	}
}
