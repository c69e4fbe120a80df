package command

import (
	"bytes"
	"math"
	"slices"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
	"kvstore/cluster/types/stream"
	"kvstore/resp"
)

// readCommands returns XREAD and XREADGROUP. A call with one key that does not wait is an ordinary operation.
// The server runs all others as a waiter, whose attempts are that operation or a transaction.
func (f streamFamily) readCommands() []*Command {
	const counts, rest = "[COUNT count] [MAXCOUNT maxcount] [MAXSIZE maxsize]", "STREAMS (key ... id ...)"
	question := f.operation("xread-question", false, onStream(answerQuestion))
	read := func(synopsis string, flags Flags, first int, use KeyUse, summary string) *Command {
		c := f.declare(synopsis, "5.0.0", flags|Blocking|MovableKeys, summary)
		c.KeySpecs, c.WaitOps = []KeySpec{{First: first, Last: -1, Step: 1, Use: use, Streams: true}}, []*op.Op{question}
		c.Variant = f.variant(c.Name, c.Writes(), onStream(readStream), func(args [][]byte) bool {
			r, text := parseStreamRead(args)
			return text == "" && len(r.keys) == 1 && !r.Blocks
		})
		c.Blocks = func(args [][]byte) (*Pop, string) {
			r, text := parseStreamRead(args)
			r.question, r.ids = question, slices.Clone(r.ids)
			return &Pop{Keys: r.keys, Timeout: r.timeout, Read: &r}, text
		}
		c.Atomic = func(ctx *Ctx) { readStreams(ctx, c.Variant.Op, question) }
		return c
	}
	return []*Command{
		read("xread "+counts+" [BLOCK milliseconds] "+rest, ReadOnly, 1, keyRead,
			"Returns the entries of streams after given IDs, or waits for them. `$` is the last ID, and `+` asks for the last entry. `COUNT` bounds each stream, and `MAXCOUNT` and `MAXSIZE` the whole reply."),
		read("xreadgroup (GROUP group consumer) "+counts+" [BLOCK milliseconds] [CLAIM min-idle-time] [NOACK] "+rest, Write, 4, keyRead,
			"Gives a consumer the entries that its group has not got yet (`>`), or waits for them. With an ID it returns the consumer's pending entries. `CLAIM` first takes those that have waited for a time."),
	}
}

// StreamRead is a parsed call of XREAD or XREADGROUP.
type StreamRead struct {
	Group  []byte // nil for XREAD
	Blocks bool

	name, consumer []byte
	count          []byte // nil for no limit
	claim          []byte // nil without CLAIM
	limits         readLimits
	noAck          bool
	timeout        time.Duration
	keys, ids      [][]byte
	question       *op.Op
}

// streamKeys returns the position of the first key of XREAD or XREADGROUP, and the number of keys.
func streamKeys(args [][]byte) (first, n int) {
	for i := 1; i < len(args); i++ {
		switch rest := len(args) - i - 1; {
		case equalFold(args[i], "streams") && rest%2 == 0:
			return i + 1, rest / 2
		case equalFold(args[i], "block"), equalFold(args[i], "count"), equalFold(args[i], "claim"), isReadLimit(args[i]):
			i++
		case equalFold(args[i], "group"):
			i += 2
		case !equalFold(args[i], "noack"):
			return 1, 0
		}
	}
	return 1, 0
}

// parseStreamRead parses all but the IDs. text is the error, or "".
func parseStreamRead(args [][]byte) (r StreamRead, text string) {
	r.name = args[0]
	name, newest, grouped := "xread", "$", len(args[0]) > len("xread")
	if grouped {
		name, newest = "xreadgroup", ">"
	}
	for rest := args[1:]; len(rest) > 0 && r.keys == nil && text == ""; {
		word := rest[0]
		switch rest = rest[1:]; {
		case equalFold(word, "block") && len(rest) > 0:
			text, rest = r.parseTimeout(rest[0]), rest[1:]
		case equalFold(word, "count") && len(rest) > 0:
			if _, ok := resp.ParseInt64(rest[0]); !ok {
				text = resp.ErrTextNotInteger
			}
			r.count, rest = rest[0], rest[1:]
		case equalFold(word, "streams") && len(rest)%2 == 1:
			text = "ERR Unbalanced '" + name + "' list of streams: for each stream key an ID or '" + newest + "' must be specified."
		case equalFold(word, "streams") && len(rest) > 0:
			r.keys, r.ids = rest[:len(rest)/2], rest[len(rest)/2:]
		case equalFold(word, "group") && len(rest) > 1 && grouped:
			if r.Group, r.consumer, rest = rest[0], rest[1], rest[2:]; r.Group == nil {
				r.Group = []byte{}
			}
		case isReadLimit(word) && len(rest) > 0:
			text, rest = r.limits.parse(word, rest[0]), rest[1:]
		case equalFold(word, "noack") && grouped:
			r.noAck = true
		case equalFold(word, "claim") && len(rest) > 0 && grouped:
			text, rest = r.parseClaim(rest[0]), rest[1:]
		case equalFold(word, "group") && len(rest) > 1, equalFold(word, "noack"), equalFold(word, "claim") && len(rest) > 0:
			text = "ERR The " + upper(string(word)) + " option is only supported by XREADGROUP. You called XREAD instead."
		default:
			text = resp.ErrTextSyntax
		}
	}
	switch {
	case text != "":
	case r.keys == nil:
		text = resp.ErrTextSyntax
	case grouped && r.Group == nil:
		text = "ERR Missing GROUP option for XREADGROUP"
	case r.limits.entries > 0 && r.limits.entries < r.countOption():
		text = "ERR MAXCOUNT must be greater than or equal to COUNT"
	}
	return r, text
}

func (r *StreamRead) parseClaim(arg []byte) (text string) {
	switch millis, ok := resp.ParseInt64(arg); {
	case !ok:
		return "ERR min-idle-time is not an integer or out of range"
	case millis < 0:
		return "ERR min-idle-time must be a positive integer"
	}
	r.claim = arg
	return ""
}

func (r *StreamRead) parseTimeout(arg []byte) (text string) {
	millis, ok := resp.ParseInt64(arg)
	switch {
	case !ok:
		return "ERR timeout is not an integer or out of range"
	case millis < 0:
		return "ERR timeout is negative"
	case millis > math.MaxInt64-time.Now().UnixMilli():
		return "ERR timeout is out of range"
	}
	r.Blocks, r.timeout = true, time.Duration(min(millis, maxClientAge.Milliseconds()))*time.Millisecond
	return ""
}

// Attempt returns the call without BLOCK, and with the IDs that Resolve has found.
func (r *StreamRead) Attempt() [][]byte { return r.call(r.keys, r.ids) }

func (r *StreamRead) call(keys, ids [][]byte) [][]byte {
	args := append(make([][]byte, 0, 8+2*len(keys)), r.name)
	if r.Group != nil {
		args = append(args, []byte("group"), r.Group, r.consumer)
	}
	if r.count != nil {
		args = append(args, []byte("count"), r.count)
	}
	args = r.limits.appendOptions(args)
	if r.claim != nil {
		args = append(args, []byte("claim"), r.claim)
	}
	if r.noAck {
		args = append(args, []byte("noack"))
	}
	return append(append(append(args, []byte("streams")), keys...), ids...)
}

// IsRelative reports whether the ID of a key depends on the time of the call. Resolve fixes it.
func (r *StreamRead) IsRelative(i int) bool {
	return r.Blocks && r.Group == nil && (string(r.ids[i]) == "$" || string(r.ids[i]) == "+")
}

// Question returns the read whose reply Resolve and HasNews take.
func (r *StreamRead) Question(i int) (*op.Op, [][]byte) {
	return r.question, r.call(r.keys[i:i+1], r.ids[i:i+1])
}

// The first byte of the answer to a Question. For XREAD the ID follows after which the call reads.
const noNews, news, refusal = '0', '1', '!'

// Resolve takes the answer to the Question about a key. It reports whether an attempt would find nothing there.
func (r *StreamRead) Resolve(i int, answer []byte) (isQuiet bool) {
	if answer[0] != refusal {
		r.ids[i] = bytes.Clone(answer[1:])
	}
	return answer[0] == noNews
}

// HasNews reports whether the answer to a Question says that an attempt would end the wait.
func (r *StreamRead) HasNews(answer []byte) bool {
	return answer[0] == news || answer[0] == refusal && r.Group != nil
}

// answerQuestion says what readStream would find. A refusal continues with the error.
func answerQuestion(c streamCall) {
	r, _ := parseStreamRead(c.Args)
	s, g, after := c.openRead(&r)
	switch {
	case c.failed():
		c.Out = slices.Insert(c.Out, 0, refusal)
	case g != nil && (after != stream.MaxID() || g.Lag() > 0), g == nil && entriesAfter(s, after, 1).Len() > 0, len(c.claimable(&r, g, 1)) > 0:
		c.Out = after.AppendText(append(c.Out, news))
	default:
		c.Out = after.AppendText(append(c.Out, noNews))
	}
}

// openRead checks a call with one key, and returns the ID after which it reads: the highest for >.
func (c streamCall) openRead(r *StreamRead) (s stream.Stream, g *stream.Group, after stream.ID) {
	c.syntax(len(r.ids) == 1)
	s, ok := c.stream()
	if ok && r.Group != nil {
		if g = s.Group(r.Group); g == nil {
			c.noGroup(r.Group, " in XREADGROUP with GROUP option")
		}
	}
	if c.failed() {
		return s, nil, after
	}
	switch id := string(r.ids[0]); {
	case id == ">":
		c.require(g != nil, "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.")
		return s, g, stream.MaxID()
	case id != "$" && id != "+":
		return s, g, c.id(r.ids[0])
	case g != nil:
		c.require(false, "ERR The "+id+" ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer "+
			"by specifying a proper ID, or use the > ID to get new messages. The "+id+" ID would just return an empty result set.")
	case id == "+":
		for e := range s.Range(stream.ID{}, stream.MaxID(), 1, true).All() {
			after, _ = e.ID.Previous()
			return s, g, after
		}
	}
	return s, g, s.Tip().Last
}

func entriesAfter(s stream.Stream, after stream.ID, limit int) *stream.Cursor {
	first, some := after.Next()
	if !some {
		limit = 0
	}
	return s.Range(first, stream.MaxID(), limit, false)
}

// readStream is XREAD or XREADGROUP with one key.
func readStream(c streamCall) {
	r, _ := parseStreamRead(c.Args)
	s, g, after := c.openRead(&r)
	if c.failed() {
		return
	}
	budget, mayPage := r.budget(), c.IsPaged() && r.limits.bytes == 0
	if r.claim != nil && after == stream.MaxID() {
		c.readClaiming(&r, g, budget)
		return
	}
	var entries []stream.Entry
	var cursor *stream.Cursor
	if g != nil {
		entries = c.readGroup(&r, g, after, budget)
	} else if cursor = entriesAfter(s, after, r.mostEntries()); !mayPage || cursor.Len() == 0 {
		entries, cursor = cursor.Take(budget), nil
	}
	if !c.fitsReply(entries) {
		return
	}
	if isHistory := g != nil && after != stream.MaxID(); cursor == nil && len(entries) == 0 && !isHistory {
		c.nullArray()
		return
	}
	if c.beginStream(r.keys[0]); cursor != nil {
		c.emit(cursor)
	} else {
		c.entries(entries)
	}
}

// beginStream begins a reply with the entries of one key.
func (c streamCall) beginStream(key []byte) {
	c.Out = appendStreamsHeader(c.Out, c.Proto, 1)
	if c.Proto < 3 {
		c.array(2)
	}
	c.bulk(key)
}

func appendStreamsHeader(out []byte, proto uint8, n int) []byte {
	if proto < 3 {
		return redcon.AppendArray(out, n)
	}
	return resp.AppendMapHeader(out, proto, n)
}

// readGroup returns new entries, or the consumer's pending ones after an ID.
func (c streamCall) readGroup(r *StreamRead, g *stream.Group, after stream.ID, budget stream.Budget) []stream.Entry {
	if after != stream.MaxID() {
		entries := g.Redeliver(r.consumer, after, c.Now, budget)
		c.noteConsumer(g, r.consumer, false)
		return entries
	}
	entries := g.Next(budget)
	for i := 0; i < len(entries) && !r.noAck; i++ {
		g.Deliver(entries[i], r.consumer, c.Now)
	}
	c.noteConsumer(g, r.consumer, len(entries) > 0 && !r.noAck)
	return entries
}

// readStreams is XREAD or XREADGROUP in a transaction, where it does not wait. An error for any key comes before
// all effects.
func readStreams(c *Ctx, read, question *op.Op) {
	r, text := parseStreamRead(c.Args)
	if r.Blocks && c.Tx.script.running {
		text = "ERR " + printable(c.Args[0]) + " command is not allowed with BLOCK option from scripts"
	}
	if text != "" {
		c.Error(text)
		return
	}
	run := func(operation *op.Op) (steps []op.Step) {
		for i, key := range r.keys {
			c.Tx.addStep(operation, key, r.call(r.keys[i:i+1], r.ids[i:i+1]))
		}
		if steps, c.Err = c.Tx.runSteps(); c.Err != nil {
			return nil
		}
		return steps
	}
	if (read.Write || r.limits.isSet()) && len(r.keys) > 1 {
		for _, step := range run(question) {
			if text, refused := bytes.CutPrefix(step.Out, []byte{refusal}); refused {
				c.Out = append(c.Out, text...)
				return
			}
		}
	}
	switch {
	case c.Err != nil:
	case r.limits.isSet():
		c.readWithinLimits(r, read)
	default:
		c.joinStreams(run(read))
	}
}

// joinStreams replies with the replies of readStream as one.
func (c *Ctx) joinStreams(steps []op.Step) {
	var reply joinedStreams
	for i := range steps {
		if !reply.add(c, &steps[i]) {
			return
		}
	}
	reply.end(c)
}

// joinedStreams is a reply with several streams, without its header.
type joinedStreams struct {
	body    []byte
	streams int
}

// add takes the reply of readStream. If that is an error, it replies with it and returns false.
func (j *joinedStreams) add(c *Ctx, step *op.Step) bool {
	if c.countLookup(step.Found); step.Out[0] == '-' {
		c.Out = append(c.Out, step.Out...)
		return false
	}
	var header [8]byte
	if part, found := bytes.CutPrefix(step.Out, appendStreamsHeader(header[:0], c.Session.Proto, 1)); found {
		j.body, j.streams = append(j.body, part...), j.streams+1
	}
	return true
}

func (j *joinedStreams) end(c *Ctx) {
	if j.streams == 0 {
		c.Out = resp.AppendNullArray(c.Out, c.Session.Proto)
	} else {
		c.Out = append(appendStreamsHeader(c.Out, c.Session.Proto, j.streams), j.body...)
	}
}
