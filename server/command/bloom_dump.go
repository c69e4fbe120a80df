package command

import (
	"math"

	"kvstore/cluster/op"
	"kvstore/cluster/types/bloom"
	"kvstore/cluster/types/collection"
	"kvstore/resp"
	"kvstore/server/rdb"
	"kvstore/storage/pieces"
)

func runBFScanDump(c filterCall) {
	f := c.existing()
	cursor := c.atLeast(math.MinInt, c.Args[2], "Second argument must be numeric")
	if c.failed() {
		return
	}
	var data []byte
	if c.ReserveReply(bloom.PieceSize); cursor == 0 {
		data, cursor = f.Header().Append(nil), 1
	} else {
		data, cursor = f.AppendPiece(nil, cursor)
	}
	c.array(2)
	c.number(cursor)
	c.bulk(data)
}

func runBFLoadChunk(c filterCall) {
	cursor := c.atLeast(math.MinInt, c.Args[2], "ERR Second argument must be numeric")
	c.require(c.Exists || cursor == 1, textNoFilter)
	switch f := c.filter(); {
	case f == nil:
	case !c.Exists && c.succeeds(f.LoadHeader(c.Args[3])), c.Exists && c.succeeds(f.LoadPiece(cursor, c.Args[3])):
		f.Save()
		c.ok()
		c.notify("bf.loadchunk")
	}
}

// restoreFilter takes the elements of rdb.Filter, which that package has checked.
func restoreFilter(col *collection.Copy, elements []collection.Element) {
	f := bloom.Open(col)
	collection.Require(f.LoadHeader(elements[0].Value))
	for _, e := range elements[1:] {
		cursor, _ := resp.ParseInt64(e.Name)
		collection.Require(f.LoadPiece(int(cursor), e.Value))
	}
	f.Save()
}

func filterSize(col *collection.Copy) int { return bloom.Open(col).Header().Total().Bytes }

func appendDumpedFilter(b []byte, col *collection.Copy, _ int) []byte {
	b, _ = rdb.FilterPages(bloom.Open(col))(pieces.Grow(b, filterSize(col)), math.MaxInt)
	return b
}

// opExportFilter replies with the integer 0 for a missing key. Otherwise the dumped value follows a 1.
var opExportFilter = &op.Op{Name: "export-filter", Run: func(c *op.Call) {
	if f := (filterCall{elementCall: elementCall{c, typeBloom}}).filter(); f != nil {
		if replyBool(c, c.Exists); c.Exists {
			c.EmitBy(rdb.FilterPages(f))
		}
	}
}}

// writeFilter copies the reply of opExportFilter.
func (f *exportFile) writeFilter(in *pagedReply, key []byte, deadline int64) error {
	if in.header(':') == 0 {
		return in.err
	}
	f.part = rdb.AppendKey(f.part, rdb.Filter, key, deadline)
	for in.fetch(); len(in.rest) > 0 && in.err == nil; in.fetch() {
		f.part, in.rest = pieces.Append(f.part, in.rest), nil
		in.err = f.flush()
	}
	return in.err
}
