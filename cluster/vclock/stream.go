package vclock

// The second byte of the key of a stream's element is its section. Package stream has the whole layout.
const (
	StreamTips = iota
	StreamGroups
	StreamConsumers
	StreamPending
	StreamEntries
)

// InSection reports whether a key is that of an element in a section of a stream.
func InSection(key []byte, section byte) bool {
	return len(key) > 1 && Type(key[0]) == TypeStream && key[1] == section
}

// Prune removes what the contexts of the collection have removed from an element; see Object.Prune.
func (c *Collection) Prune(key []byte, element *Object) {
	switch element.Prune(&c.Cleared); {
	case InSection(key, StreamEntries):
		element.Prune(&c.Trimmed)
	case InSection(key, StreamPending):
		if element.Prune(&c.Acked); c.Acked.CoversAll(&element.Context) {
			element.Siblings = element.Siblings[:0] // its tombstones remove nothing that Acked does not
		}
	}
}

// PeekTombstone returns the dot of an encoded object that is a tombstone and knows no other incarnation.
func PeekTombstone(object []byte) (dot Dot, ok bool) {
	if len(object) < plainSize || object[0] != formPlain|byte(Tombstone) {
		return Dot{}, false
	}
	return DecodeDot(object[1:]), true
}
