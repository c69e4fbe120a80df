package keyspace

import "kvstore/cluster/ring"

// A cursor of SCAN is a place in the order of tokens, in 46 bits: Lua prints a number with 14 digits.
//
//	slot (14) ‖ the first bits of the key's hash (24) ‖ mark (8)
//
// The keys whose tokens agree in these 38 bits are a group. A cursor names the beginning of a
// group, so a page ends with a whole group (Keyspace.endWithGroup).
//
// The cursors of release 0.4.0 have a longer mark, and a number without a mark is taken as a token. So that release
// takes a short cursor for a token near the beginning, and repeats keys. A scan that has had a long cursor keeps to
// that form. Otherwise it would begin again each time, and never end.
const (
	groupBits = 24 // of a token, which a cursor leaves out
	groupSize = ring.Token(1) << groupBits
)

// cursorForm is the mark of a cursor. The two marks differ in their last byte.
type cursorForm struct{ mark, bits uint64 }

func shortCursor() cursorForm { return cursorForm{0xa5, 8} }
func longCursor() cursorForm  { return cursorForm{0x5a3d, 15} }

// at returns the cursor of a place, which begins a group.
func (f cursorForm) at(t ring.Token) uint64 { return uint64(t>>groupBits)<<f.bits | f.mark }

// parseCursor returns the place of a cursor, and the form of the next one.
func parseCursor(cursor uint64) (ring.Token, cursorForm) {
	for _, f := range [...]cursorForm{shortCursor(), longCursor()} {
		if group := cursor >> f.bits; group < uint64(ring.TokenEnd>>groupBits) && cursor&(1<<f.bits-1) == f.mark {
			return ring.Token(group) << groupBits, f
		}
	}
	return ring.Token(cursor), shortCursor()
}
