package op

import (
	"errors"

	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
)

// Chunks is the type in which a string is stored whose parts are written one by one. Call.Type says String.
const Chunks = vclock.TypeChunks

// Chunked returns the chunks of the key's string, or nil unless it is stored in that form.
func (c *Call) Chunked() *collection.Copy {
	if c.shown != Chunks {
		return nil
	}
	return c.Collection(Chunks)
}

// Text returns the whole string of the key, or nil if it has none. It is Value, unless the string is chunked.
func (c *Call) Text() []byte {
	if col := c.Chunked(); col != nil {
		c.ReserveReply(col.TextLen())
		return col.AppendText(nil, 0, col.TextLen())
	}
	return c.Value
}

// Outliner is an Opener that runs operations on outlines; see Op.Outline.
type Outliner interface {
	// ReadOmitted returns n bytes that begin so far before the end of the string. After an error the operation
	// runs again, on the whole value.
	ReadOmitted(outline *vclock.Object, beforeEnd, n int) ([]byte, error)
}

var errLongSlices = errors.New("an event loop must not copy so much of a string")

// ValueLen returns the length of Value, with the bytes that an outline omits.
func (c *Call) ValueLen() int {
	if !c.Exists {
		return 0
	}
	return len(c.Value) + c.Object.Omitted
}

// Slice returns the bytes of Value from one offset up to another, also of an outline. It may end the run by a
// panic, as Collection does.
func (c *Call) Slice(from, to int) []byte {
	const perSlice = 1 << 10 // its cost beside its bytes
	if to <= len(c.Value) {
		return c.Value[from:to]
	}
	c.sliced += int32(min(to-from, Large) + perSlice)
	if c.sliced > Large {
		collection.Require(errLongSlices)
	}
	b, err := c.opener.(Outliner).ReadOmitted(c.Object, c.ValueLen()-from, to-from)
	collection.Require(err)
	return b
}
