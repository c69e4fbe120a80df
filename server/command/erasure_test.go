package command

import (
	"errors"
	"strings"
	"testing"
	"time"

	"kvstore/cluster/node/erasure"
)

// fakeErasure runs from its first request on.
type fakeErasure struct {
	status erasure.Status
	atAll  bool
	err    error
}

func (e *fakeErasure) Start(atAll bool) (isScheduled bool, err error) {
	e.status.IsScheduled = !e.status.Began.IsZero()
	e.status.Began, e.atAll = time.Now(), atAll
	return e.status.IsScheduled, e.err
}

func (e *fakeErasure) Status() erasure.Status { return e.status }

func TestRewriteStartsAnErasure(t *testing.T) {
	f, e := newFamily(t, 3), new(fakeErasure)
	f.env.Erasure, f.env.SyncLog = e, func() error { return nil }
	expectInfo := func(lines ...string) {
		t.Helper()
		var w infoWriter
		infoErasure(f.env, &w)
		for _, line := range lines {
			if !strings.Contains(string(w.text), line+"\r\n") {
				t.Errorf("INFO lacks %s:\n%s", line, w.text)
			}
		}
	}
	expectInfo("aof_rewrite_in_progress:0", "aof_last_bgrewrite_status:ok", "aof_current_rewrite_time_sec:-1")
	if f.script(`BGREWRITEAOF => +Background append only file rewriting started`); e.atAll {
		t.Error("the scope node covers all nodes")
	}
	f.env.ClusterScope = true
	if f.script(`BGREWRITEAOF => +Background append only file rewriting scheduled`); !e.atAll {
		t.Error("the scope cluster covers one node")
	}
	e.status.Progress, e.status.Awaited = erasure.Progress{Step: "rewriting tables", Done: 1, Total: 2}, []string{"n2", "n3"}
	expectInfo("aof_rewrite_in_progress:1", "aof_rewrite_scheduled:1", "erasure_step:rewriting tables",
		"erasure_done_bytes:1", "erasure_total_bytes:2", "erasure_awaited_nodes:n2,n3")
	e.status = erasure.Status{Took: 3 * time.Second, Failure: errors.Join(errors.New("one"), errors.New("two"))}
	expectInfo("aof_rewrite_in_progress:0", "aof_last_bgrewrite_status:err", "aof_last_rewrite_time_sec:3", "erasure_last_error:one; two")
	e.err = errors.New("no room")
	f.script(`BGREWRITEAOF => -ERR no room`)
}
