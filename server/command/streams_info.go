package command

import (
	"math"

	"github.com/tidwall/redcon"

	"kvstore/cluster/types/stream"
	"kvstore/resp"
)

func (f streamFamily) infoCommand() *Command {
	return f.container("xinfo", "A container for the commands that describe a stream.",
		f.sub("xinfo stream key [FULL [COUNT count]]", "5.0.0", ReadOnly, keyRead, describing(describeStream), "Describes a stream."),
		f.sub("xinfo groups key", "5.0.0", ReadOnly, keyRead, describing(describeGroups),
			"Describes the groups. The lag is always the exact number of entries that a group has yet to get."),
		f.sub("xinfo consumers key group", "5.0.0", ReadOnly, keyRead, describing(describeConsumers),
			"Describes the consumers of a group. Reads that find nothing reset `idle` once a second.").random(),
	)
}

// describing returns a subcommand that needs an existing stream.
func describing(describe func(streamCall, stream.Stream)) func(streamCall) {
	return func(c streamCall) {
		if s, ok := c.stream(); ok && c.require(c.Exists, resp.ErrTextNoSuchKey) {
			describe(c, s)
		}
	}
}

func (c streamCall) beginMap(n int)    { c.Out = resp.AppendMapHeader(c.Out, c.Proto, n) }
func (c streamCall) label(name string) { c.Out = redcon.AppendBulkString(c.Out, name) }

func (c streamCall) namedNumber(name string, n int64) {
	c.label(name)
	replyInt(c.Call, n)
}

func (c streamCall) namedID(name string, id stream.ID) {
	c.label(name)
	c.replyID(id)
}

// beginNamed begins a map of n pairs, of which the first is the name.
func (c streamCall) beginNamed(n int, name []byte) {
	c.beginMap(n)
	c.label("name")
	c.bulk(name)
}

func describeStream(c streamCall, s stream.Stream) {
	rest, count, pairs := c.Args[3:], 10, 10
	if len(rest) > 0 {
		pairs--
		hasCount := len(rest) == 3 && equalFold(rest[1], "count")
		if c.subcommandSyntax(equalFold(rest[0], "full") && (len(rest) == 1 || hasCount)) && hasCount {
			if n := c.integer(rest[2]); n > 0 {
				count = n
			} else if n == 0 {
				count = math.MaxInt
			}
		}
	}
	if c.failed() {
		return
	}
	in := s.Info()
	blocks := int64(in.Len+99) / 100 // that Redis would have
	c.beginMap(pairs)
	c.namedNumber("length", int64(in.Len))
	c.namedNumber("radix-tree-keys", blocks)
	c.namedNumber("radix-tree-nodes", blocks+1)
	c.namedID("last-generated-id", in.Last)
	c.namedID("max-deleted-entry-id", in.Deleted)
	c.namedNumber("entries-added", in.Added)
	c.namedID("recorded-first-entry-id", in.First)
	if len(rest) > 0 {
		describeFully(c, s, count)
		return
	}
	c.namedNumber("groups", int64(len(s.Groups())))
	for i, end := range [...]string{"first-entry", "last-entry"} {
		if c.label(end); in.Len == 0 {
			c.null()
		}
		for e := range s.Range(stream.ID{}, stream.MaxID(), 1, i == 1).All() {
			c.Out = appendEntry(c.Out, e)
		}
	}
}

// describeFully ends the reply of XINFO STREAM FULL. count limits each list.
func describeFully(c streamCall, s stream.Stream, count int) {
	entries := s.Range(stream.ID{}, stream.MaxID(), count, false)
	c.label("entries")
	c.array(entries.Len())
	for e := range entries.All() {
		if c.Out = appendEntry(c.Out, e); c.replyTooLong() {
			return
		}
	}
	groups := s.Groups()
	c.label("groups")
	c.array(len(groups))
	for _, g := range groups {
		c.beginNamed(7, g.Name)
		describeProgress(c, g)
		consumers := g.Consumers()
		first := func(wanted stream.Filter) (some []stream.Pending) {
			for p := range g.PendingWhere(stream.ID{}, wanted) {
				if some = append(some, p); len(some) == count {
					break
				}
			}
			return some
		}
		describePending(c, g.PendingLen(), first(nil), true)
		c.label("consumers")
		c.array(len(consumers))
		for _, o := range consumers {
			c.beginNamed(5, o.Name)
			c.namedNumber("seen-time", o.Seen)
			c.namedNumber("active-time", o.Active)
			describePending(c, o.Pending, first(stream.OwnedBy(o.Name)), false)
		}
	}
}

func describePending(c streamCall, total int, some []stream.Pending, withOwners bool) {
	c.namedNumber("pel-count", int64(total))
	c.label("pending")
	c.array(len(some))
	for _, p := range some {
		if withOwners {
			c.array(4)
			c.replyID(p.ID)
			c.owner(p)
		} else {
			c.array(3)
			c.replyID(p.ID)
		}
		replyInt(c.Call, p.Time)
		replyInt(c.Call, p.Count)
	}
}

func describeProgress(c streamCall, g *stream.Group) {
	c.namedID("last-delivered-id", g.Delivered)
	if c.label("entries-read"); g.Read == stream.Unknown {
		c.null()
	} else {
		replyInt(c.Call, g.Read)
	}
	c.namedNumber("lag", int64(g.Lag()))
}

func describeGroups(c streamCall, s stream.Stream) {
	groups := s.Groups()
	c.array(len(groups))
	for _, g := range groups {
		c.beginNamed(6, g.Name)
		c.namedNumber("consumers", int64(g.ConsumersLen()))
		c.namedNumber("pending", int64(g.PendingLen()))
		describeProgress(c, g)
	}
}

func describeConsumers(c streamCall, s stream.Stream) {
	g := c.namedGroup(s)
	if g == nil {
		return
	}
	consumers := g.Consumers()
	c.array(len(consumers))
	for _, o := range consumers {
		c.beginNamed(4, o.Name)
		c.namedNumber("pending", int64(o.Pending))
		c.namedNumber("idle", max(c.Now-o.Seen, 0))
		if o.Active == stream.Never {
			c.namedNumber("inactive", stream.Never)
		} else {
			c.namedNumber("inactive", max(c.Now-o.Active, 0))
		}
	}
}
