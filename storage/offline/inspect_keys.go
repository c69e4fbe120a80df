package offline

import (
	"fmt"
	"strconv"

	"kvstore/storage/key"
)

// tokenBits is the number of bits of a token below its slot.
const tokenBits = key.TokenBits - 14

// Key describes an engine key: a user key by its slot, token, database and name, a system key by
// its space and name, and any other bound by its bytes.
func Key(k []byte) string {
	token, db, name, err := key.ParseUser(k)
	switch {
	case err == nil:
		return fmt.Sprintf("slot %d token %016x db %d %s", token>>tokenBits, token, key.DatabaseNumber(db), quote(name))
	case key.IsPage(k):
		token, tree := key.ParsePage(k)
		return fmt.Sprintf("slot %d token %016x page of collection %016x", token>>tokenBits, token, tree)
	case len(k) == 0:
		return "the first key"
	case allOnes(k):
		return "the last key"
	case k[0] >= key.FirstSpace:
		return fmt.Sprintf("system space %02x %s", k[0], quote(k[1:]))
	case len(k) >= 8:
		var t uint64
		for _, b := range k[:8] {
			t = t<<8 | uint64(b)
		}
		return fmt.Sprintf("slot %d token %016x followed by %x", t>>tokenBits, t, k[8:])
	}
	return fmt.Sprintf("bytes %x", k)
}

func allOnes(k []byte) bool {
	for _, b := range k {
		if b != 0xff {
			return false
		}
	}
	return true
}

// longestShown is the maximum number of bytes printed of a name or value.
const longestShown = 80

func quote(b []byte) string {
	if len(b) > longestShown {
		return strconv.Quote(string(b[:longestShown])) + fmt.Sprintf("... (%d bytes)", len(b))
	}
	return strconv.Quote(string(b))
}
