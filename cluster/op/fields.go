package op

import "slices"

// attendFields follows each operation on a hash whose fields have deadlines. A write also removes some
// expired fields. Their event precedes those of the command, because they expired first.
func (c *Call) attendFields() {
	if c.copy == nil || !c.copy.HasDeadlines() {
		return
	}
	if c.copy.Edited() && c.copy.RemoveExpired() && c.Notifies&EventHash != 0 {
		c.Events = slices.Insert(c.Events, 0, "hexpired")
	}
	c.copy.WatchDeadline()
}

// endsWithFields reports whether the key is a hash whose last field expires before the key's own deadline.
func (c *Call) endsWithFields() bool { return c.shown == Hash && c.Object.ElementsEnd() != c.Deadline }
