package sstable

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/storage/budget"
	"kvstore/storage/internal/entry"
	"kvstore/tests/need"
)

// A scan holds a long value once: decoded, and not also as it is stored.
func TestScanKeepsNoLongWindow(t *testing.T) {
	var records []record
	for i, size := range []int{10, 2 * scanWindow, 10, 3 * scanWindow, 2 * scanWindow, 10} {
		value := make([]byte, size)
		_, _ = rand.NewChaCha8([32]byte{byte(i)}).Read(value)
		records = append(records, record{key: fmt.Sprint(i), seq: 1, kind: entry.KindSet, value: string(value)})
	}
	fs, info := build(t, records, nil, WriterOptions{})
	it := open(t, fs, info, nil).NewScanIter().(*Iter)
	defer it.Close()
	ok := it.First()
	for _, want := range records {
		if !ok || string(it.Value()) != want.value {
			t.Fatalf("%s is missing or differs: %v", want.key, it.err)
		}
		if held := cap(it.scan.window); held > scanWindow {
			t.Errorf("at %s the window has %d bytes", want.key, held)
		}
		ok = it.Next()
	}
}

// A scan gives requests time to end before it takes memory for a long value, and then goes on.
func TestScanWaitsForMemory(t *testing.T) {
	need.Long(t)
	fs, info := build(t, []record{{key: "k", seq: 1, kind: entry.KindSet, value: string(make([]byte, 2*scanWindow))}}, nil, WriterOptions{})
	it := open(t, fs, info, nil).NewScanIter()
	defer it.Close()
	synctest.Test(t, func(t *testing.T) {
		budget.Set(func() int64 { return 5 * scanWindow }) // too little beside the heap
		defer budget.Set(nil)
		began := time.Now()
		if ok := it.First(); !ok || time.Since(began) < budget.Patience {
			t.Errorf("found %v after %v", ok, time.Since(began))
		}
	})
}
