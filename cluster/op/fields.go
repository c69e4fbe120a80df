package op

import "slices"

// attendFields follows each operation on a hash whose fields have deadlines. A write also removes some
// expired fields. Their event precedes those of the command, because they expired first.
func (c *Call) attendFields() {
	if c.copy == nil || !c.copy.HasDeadlines() {
		return
	}
	if c.copy.Edited() && c.copy.RemoveExpired() {
		c.notifyExpiredFields()
	}
	c.copy.WatchDeadline()
}

// SweepFields removes some fields of a hash that had expired at a Unix millisecond, and reports whether it has
// left any.
func (c *Call) SweepFields(at int64) (more bool) {
	fields := c.Collection(Hash)
	fields.SetTime(at)
	if more = fields.Sweep(); fields.Edited() {
		c.upkeep = true
		c.notifyExpiredFields()
	}
	return more
}

func (c *Call) notifyExpiredFields() {
	if c.Notifies&EventHash != 0 && !slices.Contains(c.Events, "hexpired") {
		c.Events = slices.Insert(c.Events, 0, "hexpired")
	}
}
