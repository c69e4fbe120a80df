package pipeline

import "kvstore/cluster/flush"

// DiskWait holds back the replies of a session until the disk has what they tell; see package flush. The session
// goes on meanwhile, and the replies to later commands share the next flush.
//
// Each reply that may tell of a key passes note. Those of Local commands do not.
type DiskWait struct {
	needs    flush.Position // of the replies behind waitEnd, if hasNeeds
	hasNeeds bool
	waitEnd  int  // so many bytes of the output have had a wait
	IsOn     bool // that wait has not ended
	Closes   bool // the connection closes once nothing waits
}

// note follows a reply that needs a position.
func (d *DiskWait) note(needs flush.Position) {
	switch {
	case needs == flush.None:
	case d.hasNeeds:
		d.needs = d.needs.Later(needs)
	default:
		d.needs, d.hasNeeds = needs, true
	}
}

// Hold follows the seal of the output, and takes it from the replies that have to wait. The waiter hears of their flush.
func (d *DiskWait) Hold(o *Output, flusher *flush.Flusher, by flush.Waiter) {
	if d.IsOn {
		o.holdFrom(0)
		return
	}
	needs, flushedEnd := flush.None, d.waitEnd
	if d.hasNeeds {
		needs = flusher.Resolve(d.needs)
	}
	if d.hasNeeds, d.waitEnd = false, 0; !flusher.Has(needs) {
		o.holdFrom(min(o.Sealed, flushedEnd))
		d.waitEnd, d.IsOn = o.held, true
		flusher.Await(needs, flush.Urgent, by, 0)
		flusher.EndTurn()
	}
}

// End follows the flush.
func (d *DiskWait) End() { d.IsOn = false }

// DefersClose reports whether replies may wait, so that the connection must stay open.
func (d *DiskWait) DefersClose() bool {
	d.Closes = d.IsOn || d.hasNeeds
	return d.Closes
}
