package op

import (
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
