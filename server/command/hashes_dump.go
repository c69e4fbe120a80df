package command

import (
	"strconv"

	"kvstore/cluster/op"
	"kvstore/cluster/types/collection"
	"kvstore/cluster/vclock"
	"kvstore/resp"
	"kvstore/server/rdb"
)

// hasExpiringFields reports whether the key is a hash with a field that has yet to expire.
func hasExpiringFields(c *op.Call) bool {
	return c.Type() == op.Hash && c.Collection(op.Hash).NextDeadline() != 0
}

// dumpType returns the type with which the value of the key is dumped.
func dumpType(c *op.Call, d rdb.Dialect) rdb.Type {
	if hasExpiringFields(c) {
		return d.ExpiringHash()
	}
	if c.Type() == op.Stream {
		return rdb.CountedStream
	}
	return typeOf(c.Type()).dump
}

// appendDumpedFields is appendDumpedValue for a hash with expiring fields.
func appendDumpedFields(b []byte, c *op.Call, d rdb.Dialect, limit int) []byte {
	col := c.Collection(op.Hash)
	b = d.BeginFields(b, col.Len())
	for e := range col.Range(0, col.Len(), false) {
		if b = d.AppendField(b, e.Name, e.Value, e.Deadline); len(b) > limit {
			break
		}
	}
	return b
}

// opExportFields replies with name, value and deadline of each field, in one array.
var opExportFields = &op.Op{Name: "export-fields", Run: func(call *op.Call) {
	c := elementCall{call, op.Hash}
	if col := c.open(); col != nil {
		c.array(3 * col.Len())
		c.Emit(0, col.Len(), false, func(out []byte, e collection.Element) []byte {
			var digits [20]byte
			return resp.AppendBulk(asField(out, e), strconv.AppendInt(digits[:0], e.Deadline, 10))
		})
	}
}}

// writeFields converts the reply of opExportFields.
func (f *exportFile) writeFields(in *pagedReply, key []byte, deadline int64) error {
	n := in.header('*') / 3
	if n > 0 {
		f.part = f.dialect.BeginFields(rdb.AppendKey(f.part, f.dialect.ExpiringHash(), key, deadline), n)
	}
	for ; n > 0 && in.err == nil; n-- {
		name, value := in.bulk(), in.bulk()
		until, _ := resp.ParseInt64(in.bulk())
		f.part = f.dialect.AppendField(f.part, name, value, until)
		if err := f.flush(); err != nil {
			return err
		}
	}
	return in.err
}

// putField adds a copy of a field, unless it has expired. Valkey allows later deadlines than kvstore.
func putField(col *collection.Copy, e collection.Element) {
	if !col.HasPassed(e.Deadline) {
		col.PutUntil(e.Name, e.Value, min(e.Deadline, vclock.MaxFieldDeadline))
	}
}
