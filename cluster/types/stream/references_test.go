package stream

import "testing"

// An entry that arrives below the cursor of a group is not acknowledged, although Redis would think so.
func TestLateEntriesAreSpared(t *testing.T) {
	a, b := newNode(t, 1), newNode(t, 2)
	a.run(func(s Stream) {
		addAt(s, ID{Ms: 2})
		s.CreateGroup(nil, ID{}, 0)
		s.Group(nil).Next(everything())
	})
	a.merge(b.run(func(s Stream) { addAt(s, ID{Ms: 1}) }))
	a.run(func(s Stream) {
		if Spare.Settle(s.Groups(), ID{Ms: 1}) || !Spare.Settle(s.Groups(), ID{Ms: 2}) {
			t.Error("only the entry that the group has got may go")
		}
		if s.Trim(Trimming{References: Spare}) != 1 || s.Info().First != (ID{Ms: 1}) {
			t.Errorf("after a trim: %+v", s.Info())
		}
	})
}

func TestTrimThatSparesAllIsNoEdit(t *testing.T) {
	n := newNode(t, 1)
	n.run(func(s Stream) {
		addAt(s, ID{Ms: 1})
		s.CreateGroup(nil, ID{}, 0)
	})
	n.run(func(s Stream) {
		if removed := s.Trim(Trimming{References: Spare}); removed != 0 || s.c.Edited() {
			t.Errorf("%d entries are removed; edited: %v", removed, s.c.Edited())
		}
	})
}
