package migrate

import (
	"slices"
	"strconv"

	"kvstore/resp/client"
	"kvstore/server/rdb"
)

// scanPageElements is the number of elements that a scan of a collection asks for at once.
const scanPageElements = 1000

// page is a part of a list, set, hash or sorted set.
type page struct {
	kind      rdb.Type
	name      string
	cursor    string // at which it begins; for a list an index
	items     []client.Reply
	next      string       // "0" after the last page
	deadlines client.Reply // of the fields of a hash, if the server knows them
	err       error        // among the replies
}

func firstPage(kind rdb.Type, name string) *page { return &page{kind: kind, name: name, cursor: "0"} }

func (p *page) isLast() bool { return p.next == "0" }

func (p *page) appendRead(c *client.Commands) {
	if first, _ := strconv.ParseInt(p.cursor, 10, 64); p.kind == rdb.List {
		c.Begin("LRANGE", 3).Word(p.name).Int(first).Int(first + scanPageElements - 1)
	} else {
		c.Begin(collections[p.kind].scan, 4).Word(p.name).Word(p.cursor).Word("COUNT").Int(scanPageElements)
	}
}

// take takes the reply to appendRead.
func (p *page) take(r client.Reply) {
	if p.err = r.Err(); p.kind != rdb.List {
		p.items, p.next = r.Item(1).Items, string(r.Item(0).Text)
		return
	}
	first, _ := strconv.Atoi(p.cursor)
	if p.items, p.next = r.Items, "0"; len(p.items) == scanPageElements {
		p.next = strconv.Itoa(first + scanPageElements)
	}
}

func (p *page) appendReadOfDeadlines(c *client.Commands) {
	c.Begin("HPEXPIRETIME", 3+len(p.items)/2).Word(p.name).Word("FIELDS").Int(int64(len(p.items) / 2))
	for pair := range slices.Chunk(p.items, 2) {
		c.Arg(pair[0].Text)
	}
}

// readPages fills in pages by two round trips. It returns only errors of the link.
func readPages(c *client.Conn, pages []*page) error {
	var reads, asks client.Commands
	for _, p := range pages {
		p.appendRead(&reads)
	}
	if slices.ContainsFunc(pages, func(p *page) bool { return p.kind == rdb.Hash }) {
		reads.Begin("COMMAND", 2).Word("INFO").Word("hpexpiretime")
	}
	mayAsk := true // Kvrocks repeats the arguments of an unknown command in its reply, line breaks too
	err := c.Exchange(&reads, func(i int, r client.Reply) {
		if i < len(pages) {
			pages[i].take(r)
		} else {
			mayAsk = r.Kind == '-' || r.Item(0).Kind == '*'
		}
	})
	if err != nil || !mayAsk {
		return err
	}
	hashes := slices.DeleteFunc(slices.Clone(pages), func(p *page) bool { return p.kind != rdb.Hash || len(p.items) < 2 })
	for _, p := range hashes {
		p.appendReadOfDeadlines(&asks)
	}
	return c.Exchange(&asks, func(i int, r client.Reply) {
		if !isRejection(r.Err()) { // otherwise the server has no such deadlines
			hashes[i].deadlines, hashes[i].err = r, r.Err()
		}
	})
}

// each calls fn for the elements of a page that was read.
func (p *page) each(fn func(rdb.Element)) {
	const missing = -2
	n := 0
	add := pairUp(p.kind, func(e rdb.Element) {
		deadline := p.deadlines.Item(n).Int
		if n++; deadline != missing {
			e.Deadline = max(deadline, 0)
			fn(e)
		}
	})
	for _, item := range p.items {
		add(item.Text)
	}
}

// eachFrom calls fn for the elements of a page that was read, and of all that follow it.
func (p *page) eachFrom(c *client.Conn, fn func(rdb.Element)) error {
	for p.err == nil {
		if p.each(fn); p.isLast() {
			return nil
		}
		p = &page{kind: p.kind, name: p.name, cursor: p.next}
		if err := readPages(c, []*page{p}); err != nil {
			return err
		}
	}
	return p.err
}

// scanElements reads a collection in pages, a hash with the deadlines of its fields. An element of a hash or set can
// come twice.
func scanElements(c *client.Conn, name string, kind rdb.Type, fn func(rdb.Element)) error {
	if kind == rdb.Stream {
		return dumpedItems(c, name, fn)
	}
	p := firstPage(kind, name)
	if err := readPages(c, []*page{p}); err != nil {
		return err
	}
	return p.eachFrom(c, fn)
}
