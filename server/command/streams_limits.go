package command

import (
	"bytes"
	"cmp"
	"math"
	"strconv"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
	"kvstore/cluster/types/collection"
	"kvstore/cluster/types/stream"
	"kvstore/resp"
)

// A reply that cannot leave in pages has these bounds for each stream. A longer one is refused, because clients take
// fewer entries than their COUNT for the end of the stream.
const (
	maxReplyEntries = 1_000_000
	maxReplyBytes   = maxResult
)

// replyBudget ends a read at its COUNT, or at the entry with which fitsReply refuses it.
func replyBudget(count int) stream.Budget {
	return stream.Budget{Entries: min(count, maxReplyEntries+1), Bytes: maxReplyBytes}
}

// fitsReply refuses a read that may have ended at the bounds, and takes back its edits. One entry always fits.
func (c streamCall) fitsReply(entries []stream.Entry) bool {
	size := 0
	for _, e := range entries {
		size += len(e.Fields)
	}
	if len(entries) <= 1 || len(entries) <= maxReplyEntries && size < maxReplyBytes {
		c.ReserveReply(size)
		return true
	}
	if c.Collection(c.kind).Edited() {
		collection.Require(op.ErrLongRead)
	}
	return c.require(false, "ERR "+op.ErrLongRead.Error())
}

// readLimits are MAXCOUNT and MAXSIZE, which bound a reply of XREAD or XREADGROUP across its streams. 0 is no limit.
//
// An entry joins the reply while that is below both, and the first entry always does. So a reply can pass MAXSIZE by
// one entry.
type readLimits struct{ entries, bytes int }

func isReadLimit(word []byte) bool { return equalFold(word, "maxcount") || equalFold(word, "maxsize") }

// parse takes an option for which isReadLimit holds. text is the error, or "".
func (l *readLimits) parse(option, arg []byte) (text string) {
	switch n, ok := resp.ParseInt64(arg); {
	case !ok:
		return resp.ErrTextNotInteger
	case n < 1:
		return "ERR " + upper(string(option)) + " must be a positive integer"
	case equalFold(option, "maxcount"):
		l.entries = int(n)
	default:
		l.bytes = int(n)
	}
	return ""
}

func (l readLimits) isSet() bool { return l != readLimits{} }

func (l readLimits) appendOptions(args [][]byte) [][]byte {
	if l.entries > 0 {
		args = append(args, []byte("maxcount"), []byte(strconv.Itoa(l.entries)))
	}
	if l.bytes > 0 {
		args = append(args, []byte("maxsize"), []byte(strconv.Itoa(l.bytes)))
	}
	return args
}

// countOption returns COUNT, or 0 if that is no limit.
func (r *StreamRead) countOption() int {
	n, _ := resp.ParseInt64(r.count)
	return int(max(n, 0))
}

// mostEntries returns how many entries a call may return of its first stream.
func (r *StreamRead) mostEntries() int { return cmp.Or(r.countOption(), r.limits.entries, math.MaxInt) }

// budget returns the bounds of the reply to a call with one key.
func (r *StreamRead) budget() stream.Budget {
	b := replyBudget(r.mostEntries())
	if r.limits.bytes == 0 {
		return b
	}
	b.Bytes, b.SizeOf = min(b.Bytes, max(r.limits.bytes-bulkSize(len(r.keys[0])), 1)), entrySize
	if r.claim != nil { // an entry comes with two numbers, which count at their longest
		b.SizeOf = func(e stream.Entry) int { return entrySize(e) + 2*headerSizeOf(math.MaxInt) }
	}
	return b
}

// entrySize returns the bytes that appendEntry writes.
func entrySize(e stream.Entry) int {
	var id [41]byte
	size := headerSizeOf(2) + bulkSize(len(e.ID.AppendText(id[:0]))) + headerSizeOf(e.Fields.Len())
	for word := range e.Fields.All() {
		size += bulkSize(len(word))
	}
	return size
}

// headerSizeOf returns the bytes of the line of RESP that has a count or a length.
func headerSizeOf(n int) int { return len("*\r\n") + len(strconv.Itoa(n)) }

func bulkSize(length int) int { return headerSizeOf(length) + length + len("\r\n") }

// rest returns the call for the streams that follow a reply of so many entries and bytes. ok is false if that reply has
// reached a limit.
func (r StreamRead) rest(entries, size int) (_ StreamRead, ok bool) {
	if r.limits.entries > 0 {
		if r.limits.entries -= entries; r.limits.entries <= 0 {
			return r, false
		}
		if r.countOption() > r.limits.entries {
			r.count = nil
		}
	}
	if r.limits.bytes > 0 {
		if size >= r.limits.bytes && entries > 0 {
			return r, false
		}
		r.limits.bytes = max(r.limits.bytes-size, 1)
	}
	return r, true
}

// readWithinLimits reads one stream after another, because each gets what the earlier ones have left.
func (c *Ctx) readWithinLimits(r StreamRead, read *op.Op) {
	var reply joinedStreams
	entries := 0
	for i, key := range r.keys {
		next, ok := r.rest(entries, len(reply.body))
		if !ok {
			break
		}
		c.Tx.addStep(read, key, next.call(r.keys[i:i+1], r.ids[i:i+1]))
		steps, err := c.Tx.runSteps()
		if c.Err = err; err != nil {
			return
		}
		before := len(reply.body)
		if !reply.add(c, &steps[0]) {
			return
		}
		entries += entriesIn(reply.body[before:])
	}
	reply.end(c)
}

// entriesIn counts the entries in the part of a reply that belongs to one stream, or to none.
func entriesIn(part []byte) int {
	part = bytes.TrimPrefix(part, []byte("*2\r\n")) // of RESP2
	key, _ := redcon.ReadNextRESP(part)
	header, _, _ := bytes.Cut(part[key:], []byte("\r\n"))
	n, _ := resp.ParseInt64(bytes.TrimPrefix(header, []byte("*")))
	return int(n)
}
