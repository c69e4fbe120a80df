package pipeline

import (
	"kvstore/storage/invariant"
)

// Queue has a connection's entries, in a ring buffer. It is empty while no command is
// parked. An entry is identified by a sequence number, which never wraps in practice.
type Queue struct {
	passes     Passes      // takes the passes back
	ring       []entry     // its length is a power of two, or 0
	Head       uint64      // the oldest entry
	Tail       uint64      // the next entry to be taken
	idleEnd    uint64      // the tail at the last noteIdle
	Pending    int         // number of entries that are not done
	parked     parkedCalls // the calls of those entries, by key
	extended   int         // sum over the entries
	HeldBytes  int         // bytes of finished replies that wait for earlier ones
	expected   int         // bytes that the reply of a pending entry is assumed to have; see awaitsMuch
	sharing    int         // pending commands that have no entry of their own, because they follow the first of a burst
	inBursts   int         // pending commands that have run, and only wait for the replicated log
	burstBytes int         // of their replies
	fetching   bool        // the next page of the oldest entry is on its way
}

const (
	// replyWindow bounds the bytes of the replies that a connection has under way. They pass the queues
	// between the nodes and the turns of event loops, where small requests and pings wait behind them. The value
	// that a read examines counts like a reply, because all reads of a Sync run in one piece.
	replyWindow = 512 << 10
	// firstWindow is the number of commands that a new connection to a cluster may have under way.
	firstWindow = 16
)

// AwaitsMuch reports whether the pending replies may fill replyWindow. Outside bursts their sizes are not known
// yet, so each counts like the longest of the recent ones.
func (q *Queue) AwaitsMuch() bool {
	return (q.Commands()-q.inBursts)*q.expected+q.burstBytes >= replyWindow
}

// Commands returns the number of pending commands.
func (q *Queue) Commands() int { return q.Pending + q.sharing }

// hasOnlyBursts reports whether all pending commands have their order. There may be none.
func (q *Queue) hasOnlyBursts() bool { return q.Commands() == q.inBursts }

// expect notes the bytes that a command has replied or examined.
func (q *Queue) expect(bytes int) { q.expected = max(bytes, q.expected-q.expected/8) }

// countBurst adds the commands of a burst and the bytes of their replies, or takes them away.
func (q *Queue) countBurst(commands, bytes int) {
	q.inBursts, q.burstBytes = q.inBursts+commands, q.burstBytes+bytes
}

// minRing is the initial size of the ring buffer, maxIdleRing the largest size that an idle
// connection keeps.
const (
	minRing     = 16
	maxIdleRing = 64
)

func (q *Queue) Len() int { return int(q.Tail - q.Head) }

// push appends an entry and returns its number.
func (q *Queue) push(s entry) (at uint64) {
	if q.Len() == len(q.ring) {
		q.grow()
	}
	at = q.Tail
	q.ring[at&uint64(len(q.ring)-1)] = s
	q.Tail++
	if s.done {
		q.HeldBytes += s.replySize()
	} else {
		q.Pending++
		for _, c := range s.parkedCalls() {
			q.parked.add(c)
		}
	}
	return at
}

// dropNewest reverses the push of a pending entry without calls.
func (q *Queue) dropNewest() {
	q.Tail, q.Pending = q.Tail-1, q.Pending-1
	*q.at(q.Tail) = entry{}
}

// extendLast appends a reply to the newest entry, if that holds only finished text of the same packet.
func (q *Queue) extendLast(reply []byte) bool {
	if q.Len() == 0 {
		return false
	}
	last := q.at(q.Tail - 1)
	if last.reply == nil || !last.done || last.endsPacket {
		return false
	}
	last.reply.b, q.HeldBytes = append(last.reply.b, reply...), q.HeldBytes+len(reply)
	last.extended++
	q.extended++
	return true
}

// endPacket marks the newest entry as the last of its packet.
func (q *Queue) endPacket() { q.at(q.Tail - 1).endsPacket = true }

func (q *Queue) grow() {
	old := q.ring
	q.ring = make([]entry, max(minRing, 2*len(old)))
	for i := q.Head; i != q.Tail; i++ {
		q.ring[i&uint64(len(q.ring)-1)] = old[i&uint64(len(old)-1)]
	}
}

func (q *Queue) at(i uint64) *entry { return &q.ring[i&uint64(len(q.ring)-1)] }

// IsPending reports whether an entry exists, and is not done.
func (q *Queue) IsPending(at uint64) bool { return at >= q.Head && at < q.Tail && !q.at(at).done }

// WritesBefore reports whether a pending entry before some other one may write.
func (q *Queue) WritesBefore(end uint64) bool {
	for i := q.Head; i < end; i++ {
		if s := q.at(i); !s.done && s.mayWrite() {
			return true
		}
	}
	return false
}

// replaceReply replaces the text of an entry, unless its client wants no reply.
func (q *Queue) replaceReply(at uint64, text []byte) {
	if reply := q.at(at).reply; len(reply.b) > 0 {
		q.HeldBytes += len(text) - len(reply.b)
		reply.b = append(reply.b[:0], text...)
	}
}

// Hold gives a pending entry the pass of its command.
func (q *Queue) Hold(at uint64, held Pass) { q.at(at).pass = held }

// endPasses gives back the passes of the commands in an entry.
func (q *Queue) endPasses(s *entry) {
	q.passes.End(&s.pass)
	if b := s.burst(); b != nil {
		for i := range b.members {
			q.passes.End(&b.members[i].pass)
		}
	}
}

// postpone tells the gates that the commands behind an entry have only waited for it.
func (q *Queue) postpone(behind uint64) {
	for i := behind + 1; i != q.Tail; i++ {
		if held := &q.at(i).pass; held.Gate != nil {
			held.Ticket = held.Gate.Postpone(held.Ticket)
		}
	}
}

// NoteIdle gives all passes back. One command only waits for time to pass, and the others may wait behind it.
func (q *Queue) NoteIdle() {
	for i := max(q.Head, q.idleEnd); i != q.Tail; i++ {
		q.endPasses(q.at(i))
	}
	q.idleEnd = q.Tail
}

// IsIdle reports whether a new command may wait behind such a command.
func (q *Queue) IsIdle() bool { return q.Head < q.idleEnd }

// markDone marks an entry as done.
func (q *Queue) markDone(at uint64) {
	invariant.Check(q.IsPending(at), "server: an entry gets a second reply")
	s := q.at(at)
	s.done = true
	q.endPasses(s)
	size, examined := s.size()
	q.HeldBytes += size
	if s.burst() == nil { // that has noted each of its commands
		q.expect(max(size, examined))
	}
	q.Pending--
	for _, c := range s.parkedCalls() {
		q.parked.remove(c)
	}
}

// void completes the entries from one up to another without any reply.
func (q *Queue) void(from, to uint64) {
	for at := from; at != to; at++ {
		if q.IsPending(at) {
			q.markDone(at)
		}
		s := q.at(at)
		q.HeldBytes -= s.replySize()
		s.command, s.reply = nil, nil
	}
}

// pop removes the oldest entry if it is done.
func (q *Queue) pop() (s entry, ok bool) {
	if q.Head == q.Tail || !q.at(q.Head).done || q.at(q.Head).isPaged() {
		return entry{}, false
	}
	oldest := q.at(q.Head)
	s, *oldest = *oldest, entry{}
	q.HeldBytes -= s.replySize()
	q.extended -= int(s.extended)
	q.Head++
	if q.Head == q.Tail && len(q.ring) > maxIdleRing {
		q.ring = nil
	}
	return s, true
}

// beginsWithSubscription reports whether the oldest entry waits for other nodes to hear of a subscription.
func (q *Queue) beginsWithSubscription() bool { return q.Len() > 0 && q.at(q.Head).subscribes }

// MayWaitForEver reports whether the newest command runs on a worker, and has no timeout.
func (q *Queue) MayWaitForEver() bool {
	if q.Len() == 0 {
		return false
	}
	last := q.at(q.Tail - 1)
	w := last.worker()
	return w != nil && !last.done && w.mayWaitForEver()
}

// cancel cancels the commands that run on workers, and the rest of long replies. It gives all passes back.
func (q *Queue) cancel() {
	for i := q.Head; i != q.Tail; i++ {
		q.endPasses(q.at(i))
		if w := q.at(i).worker(); w != nil {
			w.interrupt()
		}
		if q.at(i).isPaged() {
			_, more := q.at(i).command.pages()
			(*more).Close()
		}
	}
}
