package server

import (
	"time"

	"kvstore/resp"
)

// retry resumes a session that waits for something which signals no event, such as free memory.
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

// Run implements resp.Work.
func (r *retry) Run() {
	r.isDue = false
	r.work.Run()
}
