package command

import (
	"iter"
	"strconv"

	"kvstore/cluster/op"
	"kvstore/cluster/types/collection"
	"kvstore/resp"
	"kvstore/storage/pieces"
)

// text is the string of a key, plain or chunked, for commands that use only parts of it. A missing key is
// the empty string.
type text struct {
	c      *op.Call
	chunks *collection.Copy // nil for a plain string
	plain  []byte
	size   int
	copied bool // plain is the call's own, and its effect
}

// mostRewritten bounds the bytes that APPEND and SETRANGE store again beside their own. Up to there a string
// stays plain, which is the cheaper form to read. It is above the size of a HyperLogLog, which must be plain
// to join.
const mostRewritten = 16 << 10

// mostSpliced bounds a plain string that APPEND and SETRANGE convert. For a longer one that could take more
// than their timeout, which suffices to store it again.
const mostSpliced = 16 << 20

// mostConverted bounds a plain string that becomes chunked. One edit has to store all its chunks.
const mostConverted = 112 << 20

// textOf returns the string of a key that holds no other type.
func textOf(c *op.Call) text {
	if col := c.Chunked(); col != nil {
		return text{c: c, chunks: col, size: col.TextLen()}
	}
	return text{c: c, plain: c.Value, size: c.ValueLen()}
}

// pieces iterates over the bytes from one offset up to another, each piece with its offset. The bytes between
// the pieces are 0.
func (t *text) pieces(from, to int) iter.Seq2[int, []byte] {
	if t.chunks != nil {
		return t.chunks.Pieces(from, to)
	}
	return func(yield func(int, []byte) bool) {
		const step = 16 * collection.ChunkSize // so that a search fetches little more than it needs
		for to = min(to, t.size); from < to && yield(from, t.slice(from, min(from+step, to))); {
			from += step
		}
	}
}

// slice returns bytes of a plain string.
func (t *text) slice(from, to int) []byte {
	if t.copied {
		return t.plain[from:to]
	}
	return t.c.Slice(from, to)
}

// read fills a buffer of zeros with the bytes from an offset on.
func (t *text) read(at int, into []byte) {
	for start, piece := range t.pieces(at, at+len(into)) {
		copy(into[start-at:], piece)
	}
}

// reply replies with the bytes from one offset up to another. Nothing may follow it.
func (t *text) reply(from, to int) {
	if t.chunks == nil {
		t.c.Out = resp.AppendBulk(t.c.Out, t.slice(from, to))
		return
	}
	t.c.Out = append(strconv.AppendInt(append(t.c.Out, '$'), int64(to-from), 10), "\r\n"...)
	if write := textPager(t.chunks, from, to); t.c.IsPaged() {
		t.c.EmitBy(write)
	} else {
		t.c.ReserveReply(to - from)
		t.c.Out, _ = write(t.c.Out, to-from)
	}
}

// textPager writes the bytes of a chunked string from one offset up to another, and a line break.
func textPager(chunks *collection.Copy, from, to int) op.Pager {
	return func(out []byte, size int) (_ []byte, more bool) {
		n := min(to-from, size)
		if out, from = chunks.AppendText(out, from, from+n), from+n; from < to {
			return out, true
		}
		return append(out, "\r\n"...), false
	}
}

// chunk converts a plain string, unless one edit could not store it together with so many further bytes.
func (t *text) chunk(further int) {
	if t.chunks != nil || t.copied || t.size+further > mostConverted {
		return
	}
	t.c.Reserve(t.size)
	t.chunks = t.c.Replace(op.Chunks)
	if t.chunks.WriteText(0, t.plain, collection.Copied); t.c.Exists && t.c.Deadline != 0 {
		t.chunks.Expire(t.c.Deadline)
	}
}

// splice is write for APPEND and SETRANGE.
func (t *text) splice(at int, part []byte) {
	isWorthIt := max(t.size, at+len(part))-len(part) > mostRewritten && t.size <= mostSpliced
	if isWorthIt && t.chunks == nil {
		t.chunk(len(part))
	}
	t.write(at, part, collection.Bytes)
}

// write overwrites bytes, and fills a gap before them with zeros. The key keeps its deadline. A change that
// is too large for chunks makes the string plain.
func (t *text) write(at int, part []byte, by collection.Origin) {
	size := max(t.size, at+len(part))
	switch c := t.c; {
	case t.chunks != nil && t.chunks.HasRoom(len(part)):
		t.chunks.WriteText(at, part, by)
		t.size = size
		return
	case t.chunks != nil:
		c.Reserve(size)
		c.Buf = t.chunks.AppendText(c.Buf[:0], 0, t.size)
	case !t.copied:
		c.Reserve(size)
		c.Buf = pieces.Append(c.Buf[:0], t.plain)
	}
	t.c.Buf = append(t.c.Buf, make([]byte, size-t.size)...)
	t.chunks, t.plain, t.size, t.copied = nil, t.c.Buf, size, true
	copy(t.plain[at:], part)
	t.c.Alter(t.plain)
}

// putChunk adds a copy of a chunk.
func putChunk(col *collection.Copy, e collection.Element) {
	if len(e.Name) == 4 && len(e.Value) > 0 {
		at, data := e.Chunk()
		col.WriteText(at, data, collection.Copied)
	}
}

// copiedType returns the type as which RENAME and its relatives copy a key. A string with too many chunks for
// one edit travels whole.
func copiedType(c *op.Call) op.Type {
	if col := c.Chunked(); col != nil && col.Bytes() <= collection.MaxChunked {
		return op.Chunks
	}
	return c.Type()
}
