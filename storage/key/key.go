// Package key defines the layout of the engine's keys.
//
// User keys are ordered by token first, so that a slot, a partition and a page of SCAN are each one
// key range:
//
//	token     8 bytes, big endian, below 2^62, so that the first byte is below 0x40
//	database  1 byte; see DatabaseByte
//	key       the user's key, any bytes
//	kind      1 byte: the part of the key's data that the record holds; 0x00 is the whole object
//
// The kind is the last byte and is found from the end. If one user key is a prefix of another,
// their engine keys still differ, because they have the same database and different lengths.
//
// For example, the engine key of "k" in database 2 at token 0x1234 is
//
//	00 00 00 00 00 00 12 34 | 02 | 6b | 00
//
// The pages of large collections follow the objects of their token in the first 16 databases, and precede the others:
//
//	token 8 | 10 | tree 8 | page number 5 | 01
//
// System keys begin with a space, a byte of 0x40 or more. The layout of the name that follows is
// defined by the package that owns the space.
package key

import (
	"encoding/binary"
	"fmt"
)

const (
	// TokenBits is the width of a token; a token is below 1<<TokenBits.
	TokenBits = 62
	// FirstSpace is the first byte a system key can begin with.
	FirstSpace byte = 0x40
	// KindObject marks the record that holds a whole object.
	KindObject byte = 0x00
	// KindPage marks a page of a collection.
	KindPage byte = 0x01

	// pageMark stands in the place of the database.
	pageMark = 0x10
	pageSize = tokenSize + 1 + 8 + 5 + 1

	tokenSize = 8
	// userOverhead is the number of bytes that the layout adds to a user key: token, database,
	// kind.
	userOverhead = tokenSize + 2
)

// AppendUser appends the engine key of a user key's object to dst. It panics for a token of more
// than 62 bits.
func AppendUser(dst []byte, token uint64, db uint8, key []byte) []byte {
	if token >= 1<<TokenBits {
		panic(fmt.Sprintf("key: token %#x has more than %d bits", token, TokenBits))
	}
	dst = AppendToken(dst, token)
	dst = append(dst, db)
	dst = append(dst, key...)
	return append(dst, KindObject)
}

// ParseUser splits the engine key of a user's object. The returned key points into k.
func ParseUser(k []byte) (token uint64, db uint8, key []byte, err error) {
	switch {
	case len(k) < userOverhead:
		return 0, 0, nil, fmt.Errorf("engine key of %d bytes is too short for a user key", len(k))
	case k[0] >= FirstSpace:
		return 0, 0, nil, fmt.Errorf("engine key in system space 0x%02x is no user key", k[0])
	case k[len(k)-1] != KindObject:
		return 0, 0, nil, fmt.Errorf("engine key has unknown kind 0x%02x", k[len(k)-1])
	}
	last := len(k) - 1
	return binary.BigEndian.Uint64(k), k[tokenSize], k[tokenSize+1 : last : last], nil
}

// Database returns the database of a user's object. ok is false for all other keys.
func Database(k []byte) (db uint8, ok bool) {
	if len(k) < userOverhead || k[0] >= FirstSpace || k[len(k)-1] != KindObject {
		return 0, false
	}
	return k[tokenSize], true
}

// AppendToken appends a token in the form in which user keys begin. The result is the lower bound
// of the token's keys. The limit 1<<62 is not a token; its encoding is the upper bound of all user
// keys.
func AppendToken(dst []byte, token uint64) []byte {
	if token > 1<<TokenBits {
		panic(fmt.Sprintf("key: bound %#x is past the last token", token))
	}
	return binary.BigEndian.AppendUint64(dst, token)
}

// AppendSystem appends a system key to dst. It panics for a space below 0x40.
func AppendSystem(dst []byte, space byte, name []byte) []byte {
	if space < FirstSpace {
		panic(fmt.Sprintf("key: space 0x%02x belongs to user keys", space))
	}
	dst = append(dst, space)
	return append(dst, name...)
}

// AppendPage appends the engine key of a page to dst. Page number 0 is the lower bound of a tree.
func AppendPage(dst []byte, token, tree, number uint64) []byte {
	dst = binary.BigEndian.AppendUint64(append(AppendToken(dst, token), pageMark), tree)
	return append(binary.BigEndian.AppendUint32(append(dst, byte(number>>32)), uint32(number)), KindPage)
}

// AppendPagesEnd appends the upper bound of all pages of a token.
func AppendPagesEnd(dst []byte, token uint64) []byte {
	return append(AppendToken(dst, token), pageMark+1)
}

// PageEnd is the page number that is the upper bound of a tree.
const PageEnd = 1<<40 - 1

// IsPage reports whether k is the key of a page.
func IsPage(k []byte) bool {
	return len(k) == pageSize && k[pageSize-1] == KindPage && k[tokenSize] == pageMark && k[0] < FirstSpace
}

// ParsePage returns the token and the tree of a key for which IsPage is true.
func ParsePage(k []byte) (token, tree uint64) {
	return binary.BigEndian.Uint64(k), binary.BigEndian.Uint64(k[tokenSize+1:])
}

// PageNumber returns the page number of a key for which IsPage is true.
func PageNumber(k []byte) uint64 { return binary.BigEndian.Uint64(k[pageSize-9:]) & PageEnd }
