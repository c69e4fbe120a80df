package command

import (
	"cmp"
	"context"
	"strconv"
	"strings"

	"github.com/tidwall/redcon"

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
	// keysPage is the number of keys that KEYS reads at once.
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
	if text := o.parse(c.Args); text != "" {
		c.Error(text)
		return
	}
	var page ScanPage
	if !o.typed || o.kind != op.None {
		var err error
		page, err = c.scan(ctx, o.cursor, o.count, o.kind)
		if err != nil {
			c.Err = err
			return
		}
	}
	c.Array(2)
	c.BulkString(strconv.FormatUint(page.Cursor, 10))
	body, n := appendMatching(nil, page.Keys, o.pattern)
	c.Array(n)
	c.Out = append(c.Out, body...)
}

func (c *Ctx) scan(ctx context.Context, cursor uint64, count int, kind op.Type) (ScanPage, error) {
	page, err := c.Env.Cluster.Scan(ctx, ScanQuery{
		DB: c.Session.DB, Cursor: cursor, Count: count, Slots: c.slots(), Levels: c.levels(),
		Type: kind, AnyType: c.mayHaveWritten,
	})
	if err != nil {
		return page, err
	}
	return c.correctPage(page, kind)
}

// appendMatching appends the keys that match pattern, and returns their number n.
func appendMatching(dst []byte, keys [][]byte, pattern []byte) (_ []byte, n int) {
	for _, k := range keys {
		if pattern == nil || resp.Match(pattern, k) {
			dst = redcon.AppendBulk(dst, k)
			n++
		}
	}
	return dst, n
}

func runKeys(ctx context.Context, c *Ctx) {
	var body [][]byte
	size, total := 0, 0
	for cursor := uint64(0); ; {
		page, err := c.scan(ctx, cursor, keysPage, op.None)
		if err != nil {
			c.Err = err
			return
		}
		matching, n := appendMatching(nil, page.Keys, c.Args[1])
		if c.Err = budget.Await(ctx, len(matching)); c.Err != nil {
			return
		}
		body, size, total = append(body, matching), size+len(matching), total+n
		if cursor = page.Cursor; cursor == 0 {
			break
		}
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
	key, err := c.Env.Cluster.RandomKey(ctx, ScanQuery{DB: c.Session.DB, Slots: c.slots(), Levels: c.levels()})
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
