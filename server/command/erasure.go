package command

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/tidwall/redcon"

	"kvstore/cluster/node/erasure"
)

// Erasure removes dead values from the files, as a rewrite of the append-only file does in Redis; see package erasure.
type Erasure interface {
	Start(atAll bool) (isScheduled bool, err error)
	Status() erasure.Status
}

var errNoErasure = errors.New("this server has no files to rewrite")

// runRewrite is BGREWRITEAOF. Redis refuses it during a rewrite. Here it gets the reply of a rewrite that has to wait,
// because programs also send it to flush the log, and a running erasure does not cover the latest deletions.
func runRewrite(_ context.Context, c *Ctx) {
	if c.Env.Erasure == nil {
		c.Err = errNoErasure
		return
	}
	if c.Err = c.Env.SyncLog(); c.Err != nil {
		return
	}
	isScheduled, err := c.Env.Erasure.Start(c.Env.ClusterScope)
	if c.Err = err; isScheduled {
		c.Out = redcon.AppendString(c.Out, "Background append only file rewriting scheduled")
	} else {
		c.Out = redcon.AppendString(c.Out, "Background append only file rewriting started")
	}
}

// infoErasure writes the lines of INFO persistence about erasures.
func infoErasure(e *Env, w *infoWriter) {
	var s erasure.Status
	if e.Erasure != nil {
		s = e.Erasure.Status()
	}
	took, running := infoSeconds(s.Took, s.Began)
	w.flag("aof_rewrite_in_progress", running >= 0)
	w.flag("aof_rewrite_scheduled", s.IsScheduled)
	w.number("aof_last_rewrite_time_sec", took)
	w.number("aof_current_rewrite_time_sec", running)
	w.either("aof_last_bgrewrite_status", s.Failure == nil, "ok", "err")
	w.number("aof_rewrites", s.Count)
	w.number("aof_rewrites_consecutive_failures", s.Failures)
	if running >= 0 {
		w.line("erasure_step", s.Step)
		w.number("erasure_done_bytes", s.Done)
		w.number("erasure_total_bytes", s.Total)
		w.line("erasure_awaited_nodes", strings.Join(s.Awaited, ","))
	}
	if s.Failure != nil {
		w.line("erasure_last_error", strings.NewReplacer("\n", "; ", "\r", " ").Replace(s.Failure.Error()))
	}
}

// infoSeconds returns the lengths of the last job and of the running one, each -1 if there is none.
func infoSeconds(last time.Duration, began time.Time) (took, running int64) {
	took, running = -1, -1
	if last > 0 {
		took = int64(last.Seconds())
	}
	if !began.IsZero() {
		running = int64(time.Since(began).Seconds())
	}
	return took, running
}
