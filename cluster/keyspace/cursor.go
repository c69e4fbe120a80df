package keyspace

import "kvstore/cluster/ring"

// A cursor of SCAN is a place in the order of tokens, in 53 bits: clients in JavaScript keep it as
// a number, and lose further bits.
//
//	slot (14) ‖ the first bits of the key's hash (24) ‖ cursorMark (15)
//
// The keys whose tokens agree in these 38 bits are a group. A cursor names the beginning of a
// group, so a page ends with a whole group (Keyspace.endWithGroup).
//
// A number without the mark is taken as a token.
const (
	cursorBits = 53
	markBits   = 15
	cursorMark = 0x5a3d
	groupBits  = 24 // of a token, which a cursor leaves out
	groupSize  = ring.Token(1) << groupBits
)

// cursorAt returns the cursor of a place, which begins a group.
func cursorAt(t ring.Token) uint64 {
	return uint64(t>>groupBits)<<markBits | cursorMark
}

// tokenAt returns the place of a cursor.
func tokenAt(cursor uint64) ring.Token {
	if cursor < 1<<cursorBits && cursor&(1<<markBits-1) == cursorMark {
		return ring.Token(cursor>>markBits) << groupBits
	}
	return ring.Token(cursor)
}
