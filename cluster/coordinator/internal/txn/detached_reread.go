package txn

import "time"

// maxSharedReads is how many steps a script may read in a group before its first write. Beyond that it is likely to
// only read, which costs less without claims.
const maxSharedReads = 64

// reread runs a script without claims if it is likely to only read, and reports whether it has the reply.
func (d *detached) reread(readOnly bool) bool {
	j := d.job
	likelyReads := readOnly || d.readsMany && j.To.IsQuorum()
	if !likelyReads || j.To.DependsOnOrigin() || d.isInOneLog() {
		return false
	}
	began := time.Now()
	reply, ok := d.c.rereads.Run(d.programs, j.Cmd.Args, j.To.Levels, readOnly, j.Reply()[:0])
	if j.SetReply(reply); ok {
		d.dropRest()
		d.after = nil // of a void run
	}
	d.excuse(time.Since(began))
	return ok
}
