package wal

import (
	"errors"
	"testing"

	"kvstore/storage/tally"
	"kvstore/storage/vfs"
	"kvstore/tests/pinned"
)

func TestPinnedLog(t *testing.T) {
	disk := vfs.NewMem()
	w, err := Create(disk, "log", 7, 0)
	if err != nil {
		t.Fatal(err)
	}
	record := Begin(nil)
	for _, op := range []OpKind{OpSet, OpDelete, OpDeleteRange} {
		record = AppendOp(record, op, []byte("key"), []byte("value"))
	}
	for _, op := range []OpKind{OpSet, OpDelete} {
		record = AppendSumOp(record, op, []byte("key"), []byte("value"), 0x1122334455667788)
	}
	if err := errors.Join(w.Write(record, FormatOps, 300, 200), w.Close()); err != nil {
		t.Fatal(err)
	}
	b, _ := vfs.ReadFile(disk, "log")
	pinned.Open(t).Check("log", b)
}

func TestPinned020Patches(t *testing.T) {
	p, base := pinned.Open(t), []byte("the start of a page, and the end of it")
	p.Check("first", AppendOp(nil, OpPatch, []byte("key"), AppendPatch(nil, nil, base)))
	p.Check("next", AppendSumOp(nil, OpPatch, []byte("key"), AppendPatch(nil, base, []byte("the start of a longer page, and the end of it")), 5))
}

func TestPinned030Tally(t *testing.T) {
	pinned.Open(t).Check("tally", AppendOp(nil, OpTally, nil, (&tally.Row{1: 3, 2: -1}).Append(nil, 5)))
}
