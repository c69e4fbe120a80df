package keyspace

import "kvstore/cluster/ring"

// A cursor of SCAN is a place in the order of tokens, in 46 bits: Lua prints a number with 14 digits.
//
//	slot (14) ‖ the first bits of the key's hash (24) ‖ mark (8)
//
// The keys whose tokens agree in these 38 bits are a group. A cursor names the beginning of a
// group, so a page ends with a whole group (Keyspace.endWithGroup).
//
// A number without the mark is taken as a token.
const (
	groupBits = 24 // of a token, which a cursor leaves out
	groupSize = ring.Token(1) << groupBits

	cursorMark, markBits = 0xa5, 8
)

// cursorAt returns the cursor of a place, which begins a group.
func cursorAt(t ring.Token) uint64 { return uint64(t>>groupBits)<<markBits | cursorMark }

// parseCursor returns the place of a cursor.
func parseCursor(cursor uint64) ring.Token {
	if group := cursor >> markBits; group < uint64(ring.TokenEnd>>groupBits) && byte(cursor) == cursorMark {
		return ring.Token(group) << groupBits
	}
	return ring.Token(cursor)
}
