package writes

import (
	"time"

	"kvstore/cluster/coordinator/deadline"
	"kvstore/cluster/replica"
)

// The size of a request does not tell how much of a collection it changes, as that of LTRIM shows. Only the run does.
// So a run that may block sends signs while it gets on, and the steps after it get time of their own.

// beginLongRun comes before the operation runs.
func (w *writeOp) beginLongRun(s *replica.Scratch) {
	if !s.MayBlock || w.isLong {
		return
	}
	w.isLong = true
	if w.c.node.Unstored.Begin(&w.Job, w.To.Key.Token, time.Now()); w.To.OriginID != 0 && w.MayWait() {
		w.signs = w.c.node.Progress.KeepWorking(w.Sender(), w.To.Deadline)
	}
}

// endLongRun follows the operation. It leaves time to store its edits here.
func (w *writeOp) endLongRun(s *replica.Scratch) {
	if c := s.Opened(); w.isLong && c != nil {
		w.stepTime = w.To.Levels.Timeout + deadline.SizeTime(c.EditBytes(), c.Edits())
		w.signs.AllowWork(time.Now(), w.stepTime)
	}
}

// afterLongRun leaves time to replicate or to confirm the run, if its client is known to wait.
func (w *writeOp) afterLongRun() {
	if isAwaited := w.signs != nil || w.To.Origin == 0; isAwaited && w.stepTime > 0 {
		w.To.Deadline.AllowWork(time.Now(), w.stepTime)
		w.signs.AllowWork(time.Now(), w.stepTime)
	}
}

// releaseLongRun is called when the job is released.
func (j *Job) releaseLongRun() {
	if j.isLong {
		j.signs.Stop()
		j.c.node.Unstored.End(j)
	}
}
