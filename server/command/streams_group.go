package command

import (
	"math"
	"slices"
	"strconv"

	"kvstore/cluster/op"
	"kvstore/cluster/types/collection"
	"kvstore/cluster/types/stream"
	"kvstore/resp"
)

func (f streamFamily) groupCommands() []*Command {
	return []*Command{
		f.container("xgroup", "A container for the commands that manage consumer groups.",
			f.sub("xgroup create key group id [MKSTREAM] [ENTRIESREAD count]", "5.0.0", grows, keyInserted, createGroup,
				"Creates a group that gets the entries after an ID, or after the last one for `$`."),
			f.sub("xgroup setid key group id [ENTRIESREAD count]", "5.0.0", Write, keyUpdated, moveGroup, "Makes a group get the entries after an ID."),
			f.sub("xgroup destroy key group", "5.0.0", Write, keyReduced, destroyGroup, "Removes a group with its consumers and pending entries.").costing("O(N log N) in the pending entries of the group"),
			f.sub("xgroup createconsumer key group consumer", "6.2.0", grows, keyInserted, createConsumer, "Creates a consumer."),
			f.sub("xgroup delconsumer key group consumer", "5.0.0", Write, keyReduced, deleteConsumer, "Removes a consumer and its pending entries."),
		),
		f.op("xack key group id ...", "5.0.0", fastWrite, keyUpdated, runXAck, "Acknowledges pending entries."),
		f.op("xpending key group [[IDLE milliseconds] first last count [consumer]]", "5.0.0", ReadOnly, keyRead, runXPending,
			"Returns the pending entries of a group, or a summary.").random(),
		f.op("xclaim key group consumer min-idle-time id ... [IDLE milliseconds] [TIME unix-milliseconds] [RETRYCOUNT count] [FORCE] [JUSTID] [LASTID last-id]",
			"5.0.0", fastWrite, keyUpdated, runXClaim, "Gives pending entries to another consumer.").random(),
		f.op("xautoclaim key group consumer min-idle-time first [COUNT count] [JUSTID]", "6.2.0", fastWrite, keyReduced, runXAutoClaim,
			"Gives a consumer pending entries that have waited for a time, and returns a cursor.").random(),
	}
}

func quotable(name []byte) string { return printable(echo(name)) }

// noGroup fails a command on entries whose key or group is missing.
func (c streamCall) noGroup(name []byte, where string) {
	c.require(false, "NOGROUP No such key '"+quotable(c.Key)+"' or consumer group '"+quotable(name)+"'"+where)
}

// group returns the group in Args[2], or nil after an error.
func (c streamCall) group() (g *stream.Group) {
	if s, ok := c.stream(); ok {
		if g = s.Group(c.Args[2]); g == nil {
			c.noGroup(c.Args[2], "")
		}
	}
	return g
}

// namedGroup is group for a subcommand.
func (c streamCall) namedGroup(s stream.Stream) *stream.Group {
	g := s.Group(c.Args[3])
	if g == nil {
		c.require(false, "NOGROUP No such consumer group '"+quotable(c.Args[3])+"' for key name '"+quotable(c.Key)+"'")
	}
	return g
}

// subcommandSyntax is syntax for a subcommand.
func (c streamCall) subcommandSyntax(ok bool) bool {
	if !ok {
		c.require(false, "ERR unknown subcommand or wrong number of arguments for '"+quotable(c.Args[1])+"'. Try "+upper(string(c.Args[0]))+" HELP.")
	}
	return ok
}

// managed opens the stream of a subcommand of XGROUP.
func (c streamCall) managed(creates bool) (s stream.Stream, ok bool) {
	s, ok = c.stream()
	return s, ok && c.require(c.Exists || creates, "ERR The XGROUP subcommand requires the key to exist. "+
		"Note that for CREATE you may want to use the MKSTREAM option to create an empty stream automatically.")
}

// managedGroup returns the group of a subcommand of XGROUP, or nil after an error.
func (c streamCall) managedGroup() (stream.Stream, *stream.Group) {
	s, ok := c.managed(false)
	if !ok {
		return s, nil
	}
	return s, c.namedGroup(s)
}

// groupOptions parses the options of CREATE and SETID.
func (c streamCall) groupOptions(mayCreate bool) (read int64, creates bool) {
	read = stream.Unknown
	for rest := c.Args[5:]; len(rest) > 0 && !c.failed(); rest = rest[1:] {
		if mayCreate && equalFold(rest[0], "mkstream") {
			creates = true
		} else if c.subcommandSyntax(len(rest) > 1 && equalFold(rest[0], "entriesread")) {
			read, rest = int64(c.integer(rest[1])), rest[1:]
			c.require(read >= stream.Unknown, "ERR value for ENTRIESREAD must be positive or -1")
		}
	}
	return read, creates
}

func createGroup(c streamCall) {
	read, creates := c.groupOptions(true)
	s, ok := c.managed(creates)
	if !ok || !c.subcommandSyntax(len(c.Args) <= 8) {
		return
	}
	start := s.Tip().Last
	if string(c.Args[4]) != "$" {
		start = c.id(c.Args[4])
	}
	if c.require(s.Group(c.Args[3]) == nil, "BUSYGROUP Consumer Group name already exists"); c.failed() {
		return
	}
	if !c.Exists {
		s.Create()
	}
	s.CreateGroup(c.Args[3], start, read)
	c.ok()
	c.event("xgroup-create")
}

func moveGroup(c streamCall) {
	read, _ := c.groupOptions(false)
	s, g := c.managedGroup()
	if g == nil || !c.subcommandSyntax(len(c.Args) <= 7) {
		return
	}
	start := s.Tip().Last
	if string(c.Args[4]) != "$" {
		start = c.idOrEnd(c.Args[4], 0)
	}
	if !c.failed() {
		g.MoveTo(start, read)
		c.ok()
		c.event("xgroup-setid")
	}
}

func destroyGroup(c streamCall) {
	if s, ok := c.managed(false); ok {
		g := s.Group(c.Args[3])
		if replyBool(c.Call, g != nil); g != nil {
			g.Destroy()
			c.event("xgroup-destroy")
		}
	}
}

func createConsumer(c streamCall) {
	if _, g := c.managedGroup(); g != nil {
		_, exists := g.Consumer(c.Args[4])
		if replyBool(c.Call, !exists); !exists {
			c.noteConsumer(g, c.Args[4], false)
		}
	}
}

func deleteConsumer(c streamCall) {
	if _, g := c.managedGroup(); g != nil {
		c.number(g.DeleteConsumer(c.Args[4]))
		c.notify("xgroup-delconsumer")
	}
}

// seenEvery is the least time in milliseconds between two writes for a consumer that finds nothing.
const seenEvery = 1000

// noteConsumer records an attempt of a consumer to get entries, and creates the consumer if it is new.
func (c streamCall) noteConsumer(g *stream.Group, name []byte, succeeded bool) {
	consumer, exists := g.Consumer(name)
	if !exists {
		c.event("xgroup-createconsumer")
	} else if !c.Collection(c.kind).Edited() && c.Now-consumer.Seen < seenEvery {
		return
	}
	if consumer.Seen = c.Now; succeeded {
		consumer.Active = c.Now
	}
	g.PutConsumer(consumer)
}

func runXAck(c streamCall) {
	s, ok := c.stream()
	if !ok {
		return
	}
	n := 0
	if g := s.Group(c.Args[2]); g != nil {
		ids := c.ids(c.Args[3:])
		if c.failed() {
			return
		}
		n = g.Ack(ids)
	}
	c.number(n)
}

func runXPending(c streamCall) {
	rest, idle := c.Args[3:], 0
	if len(rest) == 0 {
		c.summarizePending()
		return
	}
	if c.syntax(len(rest) >= 3 && len(rest) <= 6) && equalFold(rest[0], "idle") {
		idle, rest = c.integer(rest[1]), rest[2:]
	}
	if !c.syntax(len(rest) >= 3) {
		return
	}
	count, first, last := c.integer(rest[2]), c.firstID(rest[0]), c.lastID(rest[1])
	g := c.group()
	if g == nil {
		return
	}
	var found []stream.Pending
	var wanted stream.Filter
	if len(rest) > 3 {
		wanted = stream.OwnedBy(rest[3])
	}
	if idle > 0 {
		wanted = wanted.Until(c.Now - int64(idle))
	}
	for p := range g.PendingWhere(first, wanted) {
		if len(found) >= count || last.Less(p.ID) {
			break
		}
		found = append(found, p)
	}
	c.array(len(found))
	for _, p := range found {
		c.array(4)
		c.replyID(p.ID)
		if c.owner(p); p.Released {
			c.number(-1)
		} else {
			c.number(int(max(c.Now-p.Time, 0)))
		}
		c.number(int(p.Count))
	}
}

// hasWaited reports whether the last delivery of an entry was some milliseconds ago or more.
func (c streamCall) hasWaited(p stream.Pending, idle int) bool {
	return idle <= 0 || p.Released || c.Now-p.Time >= int64(idle)
}

func (c streamCall) summarizePending() {
	g := c.group()
	if g == nil {
		return
	}
	n := g.PendingLen()
	c.array(4)
	if c.number(n); n == 0 {
		c.null()
		c.null()
		c.nullArray()
		return
	}
	first, last := g.PendingEnds()
	c.replyID(first)
	c.replyID(last)
	owners := slices.DeleteFunc(g.Consumers(), func(o stream.Consumer) bool { return o.Pending == 0 })
	c.array(len(owners))
	for _, o := range owners {
		c.array(2)
		c.bulk(o.Name)
		c.bulk(strconv.AppendInt(nil, int64(o.Pending), 10))
	}
}

// claim is a call of XCLAIM or XAUTOCLAIM.
type claim struct {
	streamCall
	group   *stream.Group
	idle    int
	time    int64
	count   int // of deliveries; negative to count this one
	onlyIDs bool

	claimed []stream.Entry
	removed []stream.ID
	bytes   int
}

// take claims a pending entry if it has waited long enough, or drops it if the entry was removed.
func (c *claim) take(p stream.Pending, isNew bool) {
	switch e, fate := c.group.Entry(p); {
	case fate == stream.Removed:
		c.group.Drop(p)
		c.removed = append(c.removed, p.ID)
	case fate == stream.Present && (isNew || c.hasWaited(p, c.idle)):
		if c.count >= 0 {
			p.Count = int64(c.count)
		} else if !c.onlyIDs {
			p.Count = max(p.Count, p.Count+1)
		}
		p.Consumer, p.Time, p.Released = c.Args[3], c.time, false
		c.group.PutPending(p)
		if c.onlyIDs {
			e.Fields = nil
		}
		c.claimed, c.bytes = append(c.claimed, e), c.bytes+len(e.Fields)
	}
}

// hasRoom reports whether the reply may have another entry.
func (c *claim) hasRoom() bool {
	return len(c.claimed)+len(c.removed) <= maxReplyEntries && c.bytes < maxReplyBytes
}

func (c *claim) replyClaimed() {
	if c.noteConsumer(c.group, c.Args[3], len(c.claimed) > 0); !c.onlyIDs {
		c.entries(c.claimed)
		return
	}
	c.array(len(c.claimed))
	for _, e := range c.claimed {
		c.replyID(e.ID)
	}
}

func runXClaim(call streamCall) {
	c := claim{streamCall: call, group: call.group(), time: call.Now, count: -1}
	c.idle = c.atLeast(math.MinInt, c.Args[4], "ERR Invalid min-idle-time argument for XCLAIM")
	var ids []stream.ID
	rest := c.Args[5:]
	for ; len(rest) > 0; rest = rest[1:] {
		id, ok := stream.ParseID(rest[0], 0)
		if !ok {
			break
		}
		ids = append(ids, id)
	}
	force, delivered := c.parseOptions(rest)
	if c.failed() {
		return
	}
	if c.group.Delivered.Less(delivered) {
		c.group.MoveTo(delivered, c.group.Read)
	}
	for i := range ids {
		if !c.hasRoom() {
			collection.Require(op.ErrLongRead)
		}
		pending := c.group.PendingWithID(ids[i])
		isNew := force && len(pending) == 0
		if isNew {
			pending = c.group.NewPending(ids[i])
		}
		for _, p := range pending {
			c.take(p, isNew)
		}
	}
	c.replyClaimed()
}

// parseOptions parses the options of XCLAIM.
func (c *claim) parseOptions(rest [][]byte) (force bool, delivered stream.ID) {
	for len(rest) > 0 && !c.failed() {
		word := rest[0]
		number := func() (n int) {
			n, rest = c.atLeast(math.MinInt, rest[0], "ERR Invalid "+upper(string(word))+" option argument for XCLAIM"), rest[1:]
			return n
		}
		switch rest = rest[1:]; {
		case equalFold(word, "force"):
			force = true
		case equalFold(word, "justid"):
			c.onlyIDs = true
		case equalFold(word, "idle") && len(rest) > 0:
			c.time = c.Now - int64(number())
		case equalFold(word, "time") && len(rest) > 0:
			c.time = int64(number())
		case equalFold(word, "retrycount") && len(rest) > 0:
			c.count = number()
		case equalFold(word, "lastid") && len(rest) > 0:
			delivered, rest = c.id(rest[0]), rest[1:]
		default:
			c.require(false, "ERR Unrecognized XCLAIM option '"+quotable(word)+"'")
		}
	}
	if c.time < 0 || c.time > c.Now {
		c.time = c.Now
	}
	return force, delivered
}

func runXAutoClaim(call streamCall) {
	const attemptsEach, mostCount = 10, math.MaxInt64 / 16
	c, count := claim{streamCall: call, time: call.Now, count: -1}, 100
	c.idle = c.atLeast(math.MinInt, c.Args[4], "ERR Invalid min-idle-time argument for XAUTOCLAIM")
	from := c.firstID(c.Args[5])
	for rest := c.Args[6:]; len(rest) > 0 && !c.failed(); rest = rest[1:] {
		if len(rest) > 1 && equalFold(rest[0], "count") {
			n, ok := resp.ParseInt64(rest[1])
			count, rest = int(n), rest[1:]
			c.require(ok && n > 0 && n <= mostCount, "ERR COUNT must be > 0")
		} else {
			c.onlyIDs = c.syntax(equalFold(rest[0], "justid"))
		}
	}
	if c.group = call.group(); c.group == nil {
		return
	}
	var next stream.ID
	attempts, last := attemptsEach*min(count, replyBudget(count).Entries), stream.ID{}
	for p := range c.group.PendingWhileEditing(from, nil) {
		if isOver := attempts <= 0 || len(c.claimed)+len(c.removed) >= count || !c.hasRoom(); isOver && p.ID != last {
			next = p.ID
			break
		}
		attempts, last = attempts-1, p.ID
		c.take(p, false)
	}
	c.array(3)
	c.replyID(next)
	c.replyClaimed()
	c.array(len(c.removed))
	for _, id := range c.removed {
		c.replyID(id)
	}
}
