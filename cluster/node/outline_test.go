package node

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/storage/key"
	"kvstore/tests/need"
)

// A read of a few bytes loads no long string, neither from the memtable nor from a table. It still notices and
// repairs a replica that is behind.
func TestSliceOfALongString(t *testing.T) {
	need.Long(t)
	t.Parallel()
	const from, to = 700_000, 700_010
	set := &op.Op{Name: "set", Write: true, Run: func(c *op.Call) { c.Put(c.Args[1], 0) }}
	slice := &op.Op{Name: "slice", Outline: true, Run: func(c *op.Call) {
		c.Out = append(append(c.Out, byte(min(c.Object.Omitted, 1))), c.Slice(from, to)...)
	}}
	options := func(o *Options) { o.Ops, o.Storage.CacheSize = map[string]*op.Op{"set": set, "slice": slice}, 8<<20 }
	n := openAlone(t, options)
	other := openBeside(t, n, options, func(o *Options) { o.Name = "other" })
	soon(t, "one ring", func() bool { return n.ring.Epoch() == other.ring.Epoch() && len(n.Ring().Transfers) == 0 })
	name, value := []byte("k"), noise(1<<20)
	do := func(o *op.Op, level op.Level, arg []byte) ([]byte, bool) {
		r := &op.Request{Op: o, Key: name, Args: [][]byte{nil, arg}, Levels: op.Levels{R: level, W: op.All, Timeout: time.Minute}}
		err := n.Requests.Do(t.Context(), r)
		return r.Out, err == nil
	}
	write := func() { soon(t, "the write", func() bool { _, ok := do(set, op.All, value); return ok }) }
	readAfter := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
		for _, level := range []op.Level{op.All, 1} {
			soon(t, "a read of the outline", func() bool {
				out, ok := do(slice, level, nil)
				if ok && !bytes.Equal(out[1:], value[from:to]) {
					t.Fatalf("got %q, want %q", out[1:], value[from:to])
				}
				return ok && out[0] == 1
			})
		}
	}
	write()
	stored := key.AppendUser(nil, uint64(ring.TokenOf(0, name)), 0, name)
	old, _, err := n.Storage.Get(nil, stored)
	readAfter(err)
	readAfter(n.Storage.Flush())
	readAfter(other.Storage.Flush())
	value = noise(1 << 20)
	write()
	_, err = n.Storage.Set(stored, old)
	readAfter(err)
}

// Memory has the outline of a long strict string, but not the wanted bytes.
func TestSliceThatMemoryLacks(t *testing.T) {
	t.Parallel()
	value, from, outlines := noise(1<<20), 0, 0
	set := &op.Op{Name: "set", Write: true, Run: func(c *op.Call) { c.Put(value, 0) }}
	slice := &op.Op{Name: "slice", Outline: true, Run: func(c *op.Call) {
		outlines += min(c.Object.Omitted, 1)
		c.Out = append(c.Out, c.Slice(from, from+10)...)
	}}
	n := openAlone(t, func(o *Options) { o.Storage.CacheSize = 8 << 20 })
	if err := errors.Join(n.Requests.Do(t.Context(), &op.Request{Op: set, Key: []byte("k"), Levels: op.Levels{Mode: op.Strict}}), n.Storage.Flush()); err != nil {
		t.Fatal(err)
	}
	for ; from < len(value); from += 200_000 {
		r := &op.Request{Op: slice, Key: []byte("k")}
		if err := n.Requests.Do(t.Context(), r); err != nil || !bytes.Equal(r.Out, value[from:from+10]) {
			t.Fatalf("at %d: %q, %v", from, r.Out, err)
		}
	}
	if outlines == 0 {
		t.Error("no read has tried the outline")
	}
}
