package command

import (
	"bytes"
	"math"
	"slices"
	"strings"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
	"kvstore/cluster/types/stream"
	"kvstore/resp"
)

const textBadID = "ERR Invalid stream ID specified as stream command argument"

// streamFamily declares the commands on streams.
type streamFamily struct{ elementFamily }

// streamCall is a call of a command on a stream.
type streamCall struct{ elementCall }

func onStream(run func(streamCall)) func(elementCall) {
	return func(c elementCall) { run(streamCall{c}) }
}

func (f streamFamily) op(synopsis, since string, flags Flags, use KeyUse, run func(streamCall), summary string) *Command {
	return f.elementFamily.op(synopsis, since, flags, use, onStream(run), summary)
}

// sub returns a subcommand whose key follows its name. The synopsis begins with the container.
func (f streamFamily) sub(synopsis, since string, flags Flags, use KeyUse, run func(streamCall), summary string) *Command {
	container, rest, _ := strings.Cut(synopsis, " ")
	c := f.op(rest, since, flags, use, run, summary)
	c.FirstKey, c.LastKey, c.Op.Name = 2, 2, container+"|"+c.Name
	if c.Arity > 0 {
		c.Arity++
	} else {
		c.Arity--
	}
	return c
}

func (f streamFamily) container(name, summary string, subs ...*Command) *Command {
	help := &Command{
		Name: "help", Arity: 2, Flags: Loading | Stale, Since: "5.0.0", Complexity: "O(1)", Categories: f.category,
		Summary: "Returns a description of the subcommands.", Local: func(c *Ctx) { c.Help(upper(name)) },
	}
	return &Command{Name: name, Arity: -2, Since: "5.0.0", Group: f.group, Complexity: "Depends on subcommand.", Summary: summary, Sub: append(subs, help)}
}

func streamCommands() []*Command {
	const trimming = "MAXLEN|MINID [=|~] threshold [LIMIT count]"
	f := streamFamily{familyOf(op.Stream)}
	all := []*Command{
		f.op("xadd key [NOMKSTREAM] "+referencesSyntax+" ["+trimming+"] id (field value) ...", "5.0.0", fastGrows, keyUpdated, runXAdd,
			"Adds an entry with an ID, or with a new one for `*`, and returns the ID.").random(),
		f.op("xtrim key "+trimming+" "+referencesSyntax, "5.0.0", Write, keyReduced, runXTrim, "Removes the first entries. With `~` it removes them in hundreds.").random(),
		f.op("xdel key id ...", "5.0.0", fastWrite, keyReduced, runXDel, "Removes entries."),
		f.op("xlen key", "5.0.0", fastRead, KeyRO, runXLen, "Returns the number of entries."),
		f.op("xrange key first last [COUNT count]", "5.0.0", ReadOnly, keyRead, rangeOfEntries(false), "Returns the entries in a range of IDs."),
		f.op("xrevrange key last first [COUNT count]", "5.0.0", ReadOnly, keyRead, rangeOfEntries(true), "Is `XRANGE` in descending order."),
		f.op("xsetid key last-id [ENTRIESADDED count] [MAXDELETEDID id]", "5.0.0", fastGrows, keyUpdated, runXSetID, "Sets the last ID of a stream, and its counters."),
		f.infoCommand(),
	}
	all[3].Complexity = "O(log N)"
	return slices.Concat(all, f.readCommands(), f.groupCommands(), f.releaseCommands(), f.itemCommands())
}

// stream returns the stream of the key, which may be absent. ok is false if the call has failed.
func (c streamCall) stream() (s stream.Stream, ok bool) {
	col := c.open()
	return stream.Open(col), col != nil
}

func (c streamCall) event(name string) { c.Notify(op.EventStream, name) }

// id parses an ID, whose sequence number may be missing.
func (c streamCall) id(arg []byte) stream.ID {
	id, ok := stream.ParseID(arg, 0)
	c.require(ok, textBadID)
	return id
}

func (c streamCall) ids(args [][]byte) []stream.ID {
	ids := make([]stream.ID, len(args))
	for i, arg := range args {
		ids[i] = c.id(arg)
	}
	return ids
}

// idOrEnd also parses - and +. seq replaces a missing sequence number.
func (c streamCall) idOrEnd(arg []byte, seq uint64) stream.ID {
	switch string(arg) {
	case "-":
		return stream.ID{}
	case "+":
		return stream.MaxID()
	}
	id, ok := stream.ParseID(arg, seq)
	c.require(ok, textBadID)
	return id
}

// firstID parses the start of a range, and lastID its end. A bracket excludes the ID.
func (c streamCall) firstID(arg []byte) stream.ID {
	return c.bound(arg, 0, stream.ID.Next, "ERR invalid start ID for the interval")
}

func (c streamCall) lastID(arg []byte) stream.ID {
	return c.bound(arg, math.MaxUint64, stream.ID.Previous, "ERR invalid end ID for the interval")
}

func (c streamCall) bound(arg []byte, seq uint64, inward func(stream.ID) (stream.ID, bool), text string) stream.ID {
	if len(arg) < 2 || arg[0] != '(' {
		return c.idOrEnd(arg, seq)
	}
	id, ok := stream.ParseID(arg[1:], seq)
	c.require(ok, textBadID)
	id, ok = inward(id)
	c.require(ok, text)
	return id
}

func appendStreamID(out []byte, id stream.ID) []byte {
	return resp.AppendBulk(out, id.AppendText(make([]byte, 0, 41)))
}

func appendEntry(out []byte, e stream.Entry) []byte {
	return appendIDAndFields(redcon.AppendArray(out, 2), e)
}

func appendIDAndFields(out []byte, e stream.Entry) []byte {
	out = redcon.AppendArray(appendStreamID(out, e.ID), e.Fields.Len())
	for word := range e.Fields.All() {
		out = resp.AppendBulk(out, word)
	}
	return out
}

func (c streamCall) replyID(id stream.ID) { c.Out = appendStreamID(c.Out, id) }

// entries replies with an array of entries. An entry without fields was removed.
func (c streamCall) entries(all []stream.Entry) {
	c.array(len(all))
	for _, e := range all {
		if e.Fields != nil {
			c.Out = appendEntry(c.Out, e)
			continue
		}
		c.array(2)
		c.replyID(e.ID)
		c.nullArray()
	}
}

// emit ends the reply with the entries of a cursor.
func (c streamCall) emit(entries *stream.Cursor) {
	c.array(entries.Len())
	c.EmitBy(func(out []byte, size int) ([]byte, bool) {
		for e := range entries.Pass() {
			if out = appendEntry(out, e); len(out) >= size {
				break
			}
		}
		return out, entries.Len() > 0
	})
}

// trimOptions are the options of XADD and XTRIM.
type trimOptions struct {
	stream.Trimming
	trims, mustExist bool
}

// roughLimit is the default of LIMIT.
const roughLimit = 10_000

// trimOptions parses options, and returns the arguments from the first other word on. Only XADD has some.
func (c streamCall) trimOptions(adds bool) (o trimOptions, rest [][]byte) {
	limited, refers := false, false
	for rest = c.Args[2:]; len(rest) > 0 && !c.failed(); rest = rest[1:] {
		byID, more := equalFold(rest[0], "minid"), len(rest) > 1
		if more && (byID || equalFold(rest[0], "maxlen")) {
			c.require(!o.trims, "ERR syntax error, MAXLEN and MINID options at the same time are not compatible")
			if rest = rest[1:]; len(rest) > 1 && (string(rest[0]) == "~" || string(rest[0]) == "=") {
				o.Roughly, rest = rest[0][0] == '~', rest[1:]
			}
			if o.trims, o.ByID = true, byID; byID {
				o.MinID = c.id(rest[0])
			} else {
				o.MaxLen = c.integer(rest[0])
				c.require(o.MaxLen >= 0, "ERR The MAXLEN argument must be >= 0.")
			}
		} else if more && equalFold(rest[0], "limit") {
			rest, limited = rest[1:], true
			o.Limit = c.integer(rest[0])
			c.require(o.Limit >= 0, "ERR The LIMIT argument must be >= 0.")
		} else if choice, ok := parseReferences(rest[0]); ok && !refers {
			o.References, refers = choice, true
		} else if adds && equalFold(rest[0], "nomkstream") {
			o.mustExist = true
		} else {
			if c.syntax(adds) {
				c.wantedID(rest[0])
			}
			break
		}
	}
	c.require(o.trims || o.Limit == 0, "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy")
	c.require(o.trims || adds, "ERR syntax error, XTRIM must be called with a trimming strategy")
	if c.require(o.Roughly || !limited, "ERR syntax error, LIMIT cannot be used without the special ~ option"); o.Roughly && !limited {
		o.Limit = roughLimit
	}
	return o, rest
}

// wantedID is the ID in a call of XADD.
type wantedID struct {
	stream.ID
	anyMs, anySeq bool
}

func (c streamCall) wantedID(arg []byte) wantedID {
	if string(arg) == "*" {
		return wantedID{anyMs: true, anySeq: true}
	}
	ms, anySeq := bytes.CutSuffix(arg, []byte("-*"))
	c.require(!anySeq || !bytes.Contains(ms, []byte("-")), textBadID)
	return wantedID{ID: c.id(ms), anySeq: anySeq}
}

func runXAdd(c streamCall) {
	o, rest := c.trimOptions(true)
	if c.arity(len(rest) >= 3 && len(rest)%2 == 1, "xadd"); c.failed() {
		return
	}
	wanted := c.wantedID(rest[0])
	c.require(wanted != wantedID{}, "ERR The ID specified in XADD must be greater than 0-0")
	s, ok := c.stream()
	if !ok {
		return
	}
	if o.mustExist && !c.Exists {
		c.null()
		return
	}
	c.Buf = stream.AppendFields(c.Buf[:0], rest[1:])
	if !c.require(len(c.Buf) <= op.DefaultMaxValue, "ERR Elements are too large to be stored") {
		return
	}
	id, added := s.Add(c.Buf, func(last stream.ID) (stream.ID, bool) {
		if !c.require(last != stream.MaxID(), "ERR The stream has exhausted the last possible ID, unable to add more items") {
			return last, false
		}
		id := wanted.ID
		if wanted.anyMs {
			id = s.NextID(last, c.Now)
		} else if wanted.anySeq && id.Ms == last.Ms {
			id.Seq = last.Seq + 1
		}
		return id, c.require(last.Less(id), "ERR The ID specified in XADD is equal or smaller than the target stream top item")
	})
	if !added {
		return
	}
	c.replyID(id)
	if c.event("xadd"); o.trims && s.Trim(o.Trimming) > 0 {
		c.event("xtrim")
	}
}

func runXTrim(c streamCall) {
	o, _ := c.trimOptions(false)
	if s, ok := c.stream(); ok {
		c.counted(s.Trim(o.Trimming), "xtrim")
	}
}

// counted replies with a number of changes, and names their event if there are any.
func (c streamCall) counted(n int, event string) {
	if c.number(n); n > 0 {
		c.event(event)
	}
}

func runXDel(c streamCall) {
	if s, ok := c.stream(); ok && !c.Exists {
		c.number(0)
	} else if ids := c.ids(c.Args[2:]); !c.failed() {
		c.counted(s.Delete(ids), "xdel")
	}
}

func runXLen(c streamCall) {
	if s, ok := c.stream(); ok {
		c.number(s.Len())
	}
}

// rangeOfEntries returns XRANGE or XREVRANGE.
func rangeOfEntries(reverse bool) func(streamCall) {
	return func(c streamCall) {
		from, to, count := c.Args[2], c.Args[3], math.MaxInt
		if reverse {
			from, to = to, from
		}
		first, last := c.firstID(from), c.lastID(to)
		for rest := c.Args[4:]; len(rest) > 0 && c.syntax(len(rest) > 1 && equalFold(rest[0], "count")); rest = rest[2:] {
			count = c.integer(rest[1])
		}
		switch s, ok := c.stream(); {
		case !ok:
		case count <= 0 && c.Exists:
			c.nullArray()
		default:
			c.emit(s.Range(first, last, max(count, 0), reverse))
		}
	}
}

func runXSetID(c streamCall) {
	const smaller = "ERR The ID specified in XSETID is smaller than "
	to := stream.Tip{Last: c.id(c.Args[2]), Added: -1}
	for rest := c.Args[3:]; len(rest) > 0 && c.syntax(len(rest) > 1); rest = rest[2:] {
		if c.either(rest[0], "entriesadded", "maxdeletedid") {
			to.Added = int64(c.integer(rest[1]))
			c.require(to.Added >= 0, "ERR entries_added must be positive")
		} else {
			to.Deleted = c.id(rest[1])
			c.require(!to.Last.Less(to.Deleted), smaller+"the provided max_deleted_entry_id")
		}
	}
	s, ok := c.stream()
	if !ok || !c.require(c.Exists, resp.ErrTextNoSuchKey) {
		return
	}
	now := s.Info()
	c.require(!to.Last.Less(now.Deleted), smaller+"current max_deleted_entry_id")
	for e := range s.Range(stream.ID{}, stream.MaxID(), 1, true).All() {
		c.require(!to.Last.Less(e.ID), smaller+"the target stream top item")
	}
	if to.Added < 0 {
		to.Added = now.Added
	}
	if to.Deleted == (stream.ID{}) {
		to.Deleted = now.Deleted
	}
	if c.require(to.Added >= int64(now.Len), "ERR The entries_added specified in XSETID is smaller than the target stream length"); !c.failed() {
		s.SetTip(to)
		c.ok()
		c.event("xsetid")
	}
}
