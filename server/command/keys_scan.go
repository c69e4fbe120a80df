package command

import (
	"cmp"
	"context"
	"strconv"
	"strings"

	"github.com/tidwall/redcon"

	"kvstore/cluster/keyspace"
	"kvstore/cluster/op"
	"kvstore/resp"
	"kvstore/storage/budget"
	"kvstore/storage/pieces"
)

const (
	// scanCount is the default of the option COUNT for elements, and keysCount that for keys. Each page of
	// keys costs calls to other nodes.
	scanCount, keysCount = 10, 50
	// maxScanCount limits the cost of one page.
	maxScanCount = 1 << 16
	// keysPage is the number of keys that KEYS reads at once. It is also the default of COUNT in a script, whose time
	// limit includes each call.
	keysPage = 1000
)

// scanOptions holds the parsed arguments of SCAN.
type scanOptions struct {
	cursor  uint64
	count   int
	pattern []byte  // nil matches all keys
	typed   bool    // a type is requested
	kind    op.Type // None if that type does not exist, so that no key matches
}

// parse parses the arguments of SCAN. text is the error, or "".
func (o *scanOptions) parse(args [][]byte) (text string) {
	var err error
	if o.cursor, err = strconv.ParseUint(string(args[1]), 10, 64); err != nil {
		return resp.ErrTextInvalidCursor
	}
	o.count = cmp.Or(o.count, scanCount)
	for i := 2; i < len(args); i += 2 {
		if i+1 == len(args) {
			return resp.ErrTextSyntax
		}
		switch value := args[i+1]; {
		case equalFold(args[i], "match"):
			o.pattern = value
		case equalFold(args[i], "count"):
			n, ok := resp.ParseInt64(value)
			if !ok {
				return resp.ErrTextNotInteger
			}
			if n < 1 {
				return resp.ErrTextSyntax
			}
			o.count = int(min(n, maxScanCount))
		case equalFold(args[i], "type"):
			o.typed, o.kind = true, findType(func(t valueType) bool { return strings.EqualFold(string(value), t.name) })
		default:
			return resp.ErrTextSyntax
		}
	}
	return ""
}

func runScan(ctx context.Context, c *Ctx) {
	o := scanOptions{count: keysCount}
	if c.Tx != nil && c.Tx.script.running {
		o.count = keysPage
	}
	if text := o.parse(c.Args); text != "" {
		c.Error(text)
		return
	}
	var page keyspace.Page
	if !o.typed || o.kind != op.None {
		var err error
		page, err = c.scan(ctx, keyspace.Query{Cursor: o.cursor, Count: o.count, Pattern: o.pattern, Type: o.kind})
		if err != nil {
			c.Err = err
			return
		}
	}
	c.replyPage(page)
}

func (c *Ctx) replyPage(page keyspace.Page) {
	c.Array(2)
	c.BulkString(strconv.FormatUint(page.Cursor, 10))
	c.Array(len(page.Keys))
	c.Out = appendBulks(c.Out, page.Keys)
}

// scan reads a page of the selected database, as the command's transaction sees it.
func (c *Ctx) scan(ctx context.Context, q keyspace.Query) (keyspace.Page, error) {
	at, err := c.beginListing(false)
	if err != nil {
		return keyspace.Page{}, err
	}
	q.Slots = c.slots()
	return c.scanAt(ctx, at, q)
}

// scanAt is scan at a snapshot, or at present for nil.
func (c *Ctx) scanAt(ctx context.Context, from *keyspace.Snapshot, q keyspace.Query) (page keyspace.Page, err error) {
	q.DB, q.Levels, q.AnyType = c.Session.DB, c.levels(), c.mayHaveWritten
	switch {
	case c.hasFlushed():
		return page, nil
	case from == nil:
		page, err = c.Env.Keys.Scan(ctx, q)
	default:
		page, err = from.Scan(ctx, q)
	}
	if err != nil {
		return page, err
	}
	return c.correctPage(page, &q)
}

func appendBulks(dst []byte, keys [][]byte) []byte {
	for _, k := range keys {
		dst = redcon.AppendBulk(dst, k)
	}
	return dst
}

func runKeys(ctx context.Context, c *Ctx) {
	from, err := c.beginListing(false)
	if from == nil && err == nil {
		if from, err = c.Env.snapshot(ctx, c.Session.DB, c.levels()); from != nil {
			defer from.Close()
		}
	}
	if c.Err = err; err != nil {
		return
	}
	var body [][]byte
	size, total := 0, 0
	c.Err = c.eachPage(ctx, from, keyspace.Query{Pattern: c.Args[1], Slots: c.slots()}, func(keys [][]byte) error {
		matching := appendBulks(nil, keys)
		body, size, total = append(body, matching), size+len(matching), total+len(keys)
		return budget.Await(ctx, len(matching))
	})
	if c.Err != nil {
		return
	}
	if c.Err = budget.Await(ctx, size); c.Err != nil {
		return
	}
	c.Array(total)
	c.Out = pieces.Grow(c.Out, size)
	for _, matching := range body {
		c.Out = append(c.Out, matching...)
	}
}

func runRandomKey(ctx context.Context, c *Ctx) {
	if c.hasFlushed() {
		c.Null()
		return
	}
	key, err := c.randomKey(ctx)
	if err == nil {
		key, err = c.correctKey(ctx, key)
	}
	switch {
	case err != nil:
		c.Err = err
	case key == nil:
		c.Null()
	default:
		c.Bulk(key)
	}
}

// randomKey draws a stored key. Only with a replicated log is it one of the transaction's moment, which costs no pause there.
func (c *Ctx) randomKey(ctx context.Context) ([]byte, error) {
	q := keyspace.Query{DB: c.Session.DB, Slots: c.slots(), Levels: c.levels()}
	if c.Tx == nil || !c.Env.isStrict(q.DB) || !c.Env.Keys.HasOneLog(q.DB) {
		return c.Env.Keys.RandomKey(ctx, q)
	}
	switch at, err := c.beginListing(false); {
	case err != nil:
		return nil, err
	case at != nil:
		return at.RandomKey(ctx, q)
	}
	return c.Env.Keys.RandomKey(ctx, q)
}
