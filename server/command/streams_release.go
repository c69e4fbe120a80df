package command

import (
	"math"

	"kvstore/cluster/types/stream"
)

const referencesSyntax = "[KEEPREF|DELREF|ACKED]"

// releaseCommands returns the commands of Redis 8 with which consumers finish entries, or give them back.
func (f streamFamily) releaseCommands() []*Command {
	const ids = " IDS numids id ..."
	return []*Command{
		f.op("xdelex key "+referencesSyntax+ids, "8.2.0", fastWrite, keyReduced, runXDelEx,
			"Removes entries: with `DELREF` also from all groups, and with `ACKED` only those that all groups have acknowledged."),
		f.op("xackdel key group "+referencesSyntax+ids, "8.2.0", fastWrite, keyUpdated|KeyDelete, runXAckDel,
			"Acknowledges pending entries, and removes them as `XDELEX` does."),
		f.op("xnack key group SILENT|FAIL|FATAL"+ids+" [RETRYCOUNT count] [FORCE]", "8.8.0", fastWrite, keyUpdated, runXNack,
			"Takes pending entries from their consumers, so that others can claim them at once. The mode lowers, keeps or maximizes the count of deliveries."),
	}
}

func parseReferences(word []byte) (_ stream.References, ok bool) {
	i := keywordIndex(word, "keepref", "delref", "acked")
	return stream.References(i), i >= 0
}

// The replies of XDELEX and XACKDEL about one ID.
const entryMissing, entryDeleted, entrySpared = -1, 1, 2

// deletionOptions parses the end of XDELEX or XACKDEL.
func (c streamCall) deletionOptions(rest [][]byte) (references stream.References, ids [][]byte) {
	for refers := false; len(rest) > 0 && !c.failed(); {
		if choice, ok := parseReferences(rest[0]); ok && !refers {
			references, refers, rest = choice, true, rest[1:]
		} else if c.syntax(equalFold(rest[0], "ids") && len(rest) > 1) {
			ids, rest = c.cutIDs(rest[1:], "ERR Number of IDs must be a positive integer", "ERR The `numids` parameter must match the number of arguments")
		}
	}
	return references, ids
}

// cutIDs takes a number and so many words from args, which must not be empty.
func (c streamCall) cutIDs(args [][]byte, badNumber, tooFew string) (ids, rest [][]byte) {
	n := c.atLeast(1, args[0], badNumber)
	if c.require(n < len(args), tooFew); c.failed() {
		return nil, nil
	}
	return args[1 : 1+n], args[1+n:]
}

// deleteEach replies with the outcome of each ID. Unless the stream or group exists, all are missing.
func (c streamCall) deleteEach(s stream.Stream, exists bool, words [][]byte, outcome func(stream.ID) int) {
	var ids []stream.ID
	if exists {
		ids = c.ids(words)
	}
	if c.failed() {
		return
	}
	before := s.Len()
	c.array(len(words))
	for i := range words {
		if exists {
			c.number(outcome(ids[i]))
		} else {
			c.number(entryMissing)
		}
	}
	if s.Len() < before {
		c.event("xdel")
	}
}

func runXDelEx(c streamCall) {
	s, ok := c.stream()
	if !ok {
		return
	}
	groups := s.Groups()
	references, ids := c.deletionOptions(c.Args[2:])
	c.deleteEach(s, c.Exists, ids, func(id stream.ID) int {
		switch {
		case !references.Settle(groups, id):
			return entrySpared
		case s.Delete([]stream.ID{id}) == 0:
			return entryMissing
		}
		return entryDeleted
	})
}

func runXAckDel(c streamCall) {
	s, ok := c.stream()
	if !ok {
		return
	}
	g, groups := s.Group(c.Args[2]), s.Groups()
	references, ids := c.deletionOptions(c.Args[3:])
	c.deleteEach(s, g != nil, ids, func(id stream.ID) int {
		switch {
		case g.Ack([]stream.ID{id}) == 0:
			return entryMissing
		case !references.Settle(groups, id):
			return entrySpared
		}
		s.Delete([]stream.ID{id})
		return entryDeleted
	})
}

// nackOptions parses the end of XNACK. count is -1 without RETRYCOUNT.
func (c streamCall) nackOptions() (ids []stream.ID, count int, force bool) {
	var words [][]byte
	count = -1
	for rest := c.Args[4:]; len(rest) > 0 && !c.failed(); {
		word := rest[0]
		switch rest = rest[1:]; {
		case equalFold(word, "ids") && len(rest) > 0:
			words, rest = c.cutIDs(rest, "ERR numids must be a positive integer", "ERR number of IDs doesn't match numids")
		case equalFold(word, "retrycount") && len(rest) > 0:
			count, rest = c.integer(rest[0]), rest[1:]
			c.require(count >= 0, "ERR Invalid RETRYCOUNT value, must be >= 0")
		default:
			force = c.require(equalFold(word, "force"), "ERR Unrecognized XNACK option '"+quotable(word)+"'")
		}
	}
	c.require(words != nil, "ERR syntax error, expected IDS keyword")
	return c.ids(words), count, force
}

func runXNack(c streamCall) {
	const silent, fatal = 0, 2
	g, mode, released := c.group(), keywordIndex(c.Args[3], "silent", "fail", "fatal"), 0
	c.require(mode >= 0, "ERR mode must be SILENT, FAIL, or FATAL")
	ids, count, force := c.nackOptions()
	if c.failed() {
		return
	}
	for _, id := range ids {
		pending := g.PendingWithID(id)
		isNew := force && len(pending) == 0
		if isNew {
			pending = g.NewPending(id)
		}
		for _, p := range pending {
			switch {
			case count >= 0:
				p.Count = int64(count)
			case mode == fatal:
				p.Count = math.MaxInt64
			case mode == silent || isNew:
				p.Count = max(p.Count-1, 0)
			}
			g.Release(p)
		}
		released += min(len(pending), 1)
	}
	c.number(released)
}

// claimable returns the first n entries that XREADGROUP would claim.
func (c streamCall) claimable(r *StreamRead, g *stream.Group, n int) []stream.Pending {
	if r.claim == nil {
		return nil
	}
	return g.Claimable(c.Now-int64(c.integer(r.claim)), n)
}

// readClaiming is XREADGROUP CLAIM with the ID >. Each entry comes with its idle time and its earlier deliveries.
func (c streamCall) readClaiming(r *StreamRead, g *stream.Group, budget stream.Budget) {
	var entries []stream.Entry
	var before []stream.Pending
	for _, p := range c.claimable(r, g, budget.Entries) {
		e, _ := g.Entry(p)
		entries, before = append(entries, e), append(before, p)
		p.Consumer, p.Time, p.Count, p.Released = r.consumer, c.Now, max(p.Count, p.Count+1), false
		if g.PutPending(p); !budget.Spend(e) {
			break
		}
	}
	if len(entries) > 0 {
		c.noteConsumer(g, r.consumer, true)
	}
	if budget.Entries > 0 && budget.Bytes > 0 {
		entries = append(entries, c.readGroup(r, g, stream.MaxID(), budget)...)
	}
	if !c.fitsReply(entries) {
		return
	}
	if len(entries) == 0 {
		c.nullArray()
		return
	}
	c.beginStream(r.keys[0])
	c.array(len(entries))
	for i, e := range entries {
		p := stream.Pending{Time: c.Now}
		if i < len(before) {
			p = before[i]
		}
		c.array(4)
		c.Out = appendIDAndFields(c.Out, e)
		replyInt(c.Call, c.Now-p.Time)
		replyInt(c.Call, p.Count)
	}
}

// owner replies with the consumer of a pending entry.
func (c streamCall) owner(p stream.Pending) {
	if p.Released {
		p.Consumer = nil
	}
	c.bulk(p.Consumer)
}
