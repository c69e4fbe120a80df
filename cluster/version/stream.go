package version

// The key of a stream's entry begins with TypeStream, StreamLog and the name of its writer. The next byte is
// not StreamTip. Package stream has the whole layout.
const (
	StreamLog    = 1
	StreamWriter = 2 + 12 // the length of the key up to the end of the writer's name
	StreamTip    = 0xff
)

// IsEntry reports whether an element's key is that of an entry of a stream.
func IsEntry(key []byte) bool {
	return len(key) > StreamWriter && Type(key[0]) == TypeStream && key[1] == StreamLog && key[StreamWriter] != StreamTip
}

// Prune removes the values of an element that the collection has cleared or trimmed; see Object.Prune.
func (c *Collection) Prune(key []byte, element *Object) {
	if element.Prune(&c.Cleared); IsEntry(key) {
		element.Prune(&c.Trimmed)
	}
}
