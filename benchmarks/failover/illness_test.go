//go:build linux

package main

import (
	"io"
	"testing"
	"time"
)

func TestSummarizeCountsRequestsByTheirBeginning(t *testing.T) {
	from := time.Unix(1000, 0)
	all := []request{{began: from.Add(-1), took: time.Hour, err: io.EOF}, {began: from.Add(time.Second), took: time.Hour, err: io.EOF}}
	for i := range 200 {
		all = append(all, request{began: from, took: time.Duration(200 - i)})
	}
	all[5].err = io.EOF
	if p99, failed := summarize(all, from, time.Second); p99 != 199 || failed != 1 {
		t.Errorf("p99 %v, %d errors", p99, failed)
	}
}
