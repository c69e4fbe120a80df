package txn

import (
	"bytes"
	"maps"
	"slices"

	"kvstore/cluster/coordinator/internal/replicate"
	"kvstore/cluster/coordinator/internal/writes"
	"kvstore/cluster/coordinator/lineage"
	"kvstore/cluster/coordinator/message"
)

// If the copy of a replica completes the majority of an entry, and its run has no other partition, the run is committed.
// If that replica has forwarded the transaction, it can answer its client a round trip before the leader could. So the
// reply rides with the entry. Until the effects have followed, reads rely on journal.Pending.

// ride lets the reply of a job travel with the entry of the branch. It does nothing for nil, and while events
// are wanted, because those come before the reply.
func (b *branch) ride(j *writes.Job) {
	if j != nil && b.c.node.Notifies() == 0 {
		b.riding = append(b.riding, j)
	}
}

// rideAll is ride for the transactions of a detached run.
func (d *detached) rideAll() {
	p, isGroup := d.programs.(*sharedProgram)
	if !isGroup {
		d.local.ride(d.shortcut())
		return
	}
	for _, m := range p.txns {
		if !m.leaves {
			d.local.ride(d.shortcutFor(m.own.job))
		}
	}
}

// listReplies returns what the nodes of waiting clients and programs may answer once they have stored the message.
// Only the jobs whose replies it lists go on riding.
func (w *journalWrite) listReplies() (lists []replicate.ReplyList) {
	signed := make(map[lineage.Name]int)
	if slices.ContainsFunc(w.waiting, func(c confirmation) bool { return len(c.riding) > 0 }) {
		maps.Insert(signed, lineage.Replies(w.links))
	}
	for i, c := range w.waiting {
		lists = w.rep.AddRider(lists, c.rider)
		listed := c.riding[:0]
		for _, j := range c.riding {
			if at, ok := signed[j.Cmd.Attempt.Name]; ok && bytes.HasPrefix(w.links[at:], j.Reply()) { // an aborted run has signed too
				lists = w.rep.AddReplyAt(lists, j.To.Origin, j.To.OriginID, message.Span{At: at, Size: len(j.Reply())})
			} else {
				lists = w.rep.AddReply(lists, j.To.Origin, j.To.OriginID, j.Reply())
			}
			if replicate.ListOf(lists, j.To.Origin) != nil {
				listed = append(listed, j)
			}
		}
		w.waiting[i].riding = listed
	}
	return lists
}

// noteDelivered spares listed jobs their own replies if those that rode have reached their nodes, or will.
func (w *journalWrite) noteDelivered(jobs []*writes.Job) {
	for _, j := range jobs {
		switch l := replicate.ListOf(w.replies, j.To.Origin); {
		case l.Delivered:
			j.NoteReplySent()
		case l.IsAhead:
			j.NoteReplyUnderWay()
		}
	}
}
