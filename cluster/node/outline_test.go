package node

import (
	"bytes"
	"testing"

	"kvstore/cluster/op"
)

// A read of a few bytes loads no long string, neither from the memtable nor from a table.
func TestSliceOfALongString(t *testing.T) {
	t.Parallel()
	const from, to = 700_000, 700_010
	value, loaded := noise(1<<20), 0
	set := &op.Op{Name: "set", Write: true, Run: func(c *op.Call) { c.Put(value, 0) }}
	slice := &op.Op{Name: "slice", Outline: true, Run: func(c *op.Call) { c.Out, loaded = append(c.Out, c.Slice(from, to)...), len(c.Value) }}
	n := openAlone(t, func(o *Options) {
		o.Ops, o.Storage.CacheSize = map[string]*op.Op{"set": set, "slice": slice}, 8<<20
	})
	request := func(o *op.Op) *op.Request { return &op.Request{Op: o, Key: []byte("k"), Args: [][]byte{nil}} }
	soon(t, "the write", func() bool { return n.Do(t.Context(), request(set)) == nil })
	for range 2 {
		soon(t, "a read of the outline", func() bool {
			r := request(slice)
			if n.Do(t.Context(), r) == nil && !bytes.Equal(r.Out, value[from:to]) {
				t.Fatalf("got %q, want %q", r.Out, value[from:to])
			}
			return r.Err == nil && loaded < from
		})
		if err := n.db.Flush(); err != nil {
			t.Fatal(err)
		}
	}
}
