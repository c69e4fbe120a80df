package command

import (
	"bytes"
	"errors"
	"iter"
	"slices"

	"kvstore/cluster/op"
	"kvstore/cluster/types/collection"
	"kvstore/cluster/types/stream"
	"kvstore/resp"
	"kvstore/server/rdb"
)

// Every copy of a stream consists of its items (stream.Item): COPY and RENAME, dumps, and the tools that move
// data. Between the steps of a command, an item is an element with a name and a value.

// itemCommands returns the commands with which kvstore import and move carry a stream of any size. The commands
// of Redis cannot create a pending entry that was deleted, or set the times of a consumer.
func (f streamFamily) itemCommands() []*Command {
	f.group = GroupKvstore
	return []*Command{
		f.op("xexport key", "0.2.0", ReadOnly, keyRead, runXExport,
			"Returns a stream with its groups as pairs of opaque strings, from one snapshot. `kvstore import` and `move` compare streams by it.").costing(costOfAll),
		f.op("ximport key (item value) ...", "0.2.0", grows, keyUpdated, runXImport,
			"Adds pairs of `XEXPORT` to a stream, in their order. `kvstore import` and `move` write streams by it."),
	}
}

// streamItems yields the items that follow the one with a name, or all if the name is empty.
func streamItems(col *collection.Copy, after []byte) iter.Seq[collection.Element] {
	last, _ := stream.DecodeItem(after, nil)
	return func(yield func(collection.Element) bool) {
		for it := range stream.Open(col).Items(last) {
			if name, value := it.Encode(); !yield(collection.Element{Name: name, Value: value}) {
				return
			}
		}
	}
}

func loadItems(col *collection.Copy, items iter.Seq[collection.Element]) error {
	return stream.Open(col).Load(func(yield func(name, value []byte) bool) {
		for e := range items {
			if !yield(e.Name, e.Value) {
				return
			}
		}
	})
}

// refusesCopy replies with an error, and returns true, if the key is a stream that has no items.
func refusesCopy(c *op.Call) bool {
	if c.Type() != op.Stream {
		return false
	}
	err := stream.Open(c.Collection(op.Stream)).CheckIDs()
	if err != nil {
		c.Out = AppendError(c.Out, err)
	}
	return err != nil
}

// copyRefusal returns the error in the result of an operation that has called refusesCopy, or nil.
func copyRefusal(result []byte) error {
	if text, refused := bytes.CutPrefix(result, []byte("-ERR "+stream.TextEqualIDs)); refused {
		return errors.New(stream.TextEqualIDs + string(bytes.TrimSpace(text)))
	}
	return nil
}

func runXExport(c streamCall) {
	col := c.open()
	switch {
	case col == nil || refusesCopy(c.Call):
	case !c.Exists:
		c.array(0)
	default:
		var last []byte
		c.array(2 * stream.Open(col).CountItems())
		c.EmitBy(func(out []byte, size int) ([]byte, bool) {
			for e := range streamItems(col, last) {
				if len(out) >= size {
					return out, true
				}
				out, last = resp.AppendBulk(resp.AppendBulk(out, e.Name), e.Value), e.Name
			}
			return out, false
		})
	}
}

func runXImport(c streamCall) {
	c.arity(len(c.Args)%2 == 0, "ximport")
	col := c.open()
	if col == nil {
		return
	}
	if err := loadItems(col, func(yield func(collection.Element) bool) {
		for pair := range slices.Chunk(c.Args[2:], 2) {
			if !yield(collection.Element{Name: pair[0], Value: pair[1]}) {
				return
			}
		}
	}); err != nil {
		c.Out = AppendError(c.Out, err)
		return
	}
	c.ok()
	c.Notify(op.EventGeneric, "restore")
}

// appendDumpedStream is appendDumpedValue for a stream.
func appendDumpedStream(b []byte, col *collection.Copy, limit int) []byte {
	var w rdb.StreamWriter
	for it := range stream.Open(col).Items(stream.Item{}) {
		if b = w.Append(b, it); len(b) > limit {
			return b
		}
	}
	return w.End(b)
}

// writeStream converts the n items of a reply of XEXPORT.
func (f *exportFile) writeStream(in *pagedReply, n int, key []byte, deadline int64) error {
	var w rdb.StreamWriter
	for f.part = rdb.AppendKey(f.part, rdb.CountedStream, key, deadline); n > 0; n-- {
		it, ok := stream.DecodeItem(in.bulk(), in.bulk())
		if !ok {
			return errors.Join(in.err, stream.ErrItems)
		}
		f.part = w.Append(f.part, it)
		if err := f.flush(); err != nil {
			return err
		}
	}
	f.part = w.End(f.part)
	return nil
}
