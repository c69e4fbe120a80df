package server

import (
	"time"

	"kvstore/resp"
)

// retry resumes a session that waits for something which posts no work, such as free memory.
type retry struct {
	conn  resp.Conn
	work  resp.Work
	isDue bool
}

// after runs the work on the connection's loop after d, unless it is due already.
func (r *retry) after(d time.Duration) {
	if !r.isDue {
		r.isDue = true
		time.AfterFunc(d, func() { r.conn.Post(r) })
	}
}

// when is after for the moment at which a channel is closed. That must not take long.
func (r *retry) when(closed <-chan struct{}) {
	if !r.isDue {
		r.isDue = true
		go func() {
			<-closed
			r.conn.Post(r)
		}()
	}
}

// Run implements resp.Work.
func (r *retry) Run() {
	r.isDue = false
	r.work.Run()
}
