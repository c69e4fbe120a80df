package outbox

import (
	"maps"
	"time"

	"kvstore/cluster/replica"
)

const (
	// maxDelay is the age of a shipment from which its line is full. It allows for a lost packet on a long line.
	maxDelay = time.Second
	// burst is the bytes that may be under way beyond what a line has lately carried. For waryFor after it was too
	// slow, that is only waryBurst.
	burst, waryBurst = 8 << 20, 64 << 10
	waryFor          = 30 * time.Second
	// maxBytes bounds the bytes under way however fast a line is.
	maxBytes = 128 << 20
	// entrySize is about the memory of a key's entry, and the head of its message.
	entrySize = 128

	// patience is how long a line may acknowledge nothing. The bytes under way add their time at slowestRate, a
	// second. No shipment waits longer than maxPatience.
	patience, maxPatience = 3 * time.Second, time.Minute
	slowestRate           = 32 << 10

	// spreadWithin is how long the other replicas of a data centre may take after the first. One that takes longer hangs.
	spreadWithin = time.Second
)

type state uint8

const (
	underWay state = iota
	hinting        // it will not be acknowledged, and its hints are not stored yet
	ended
)

type sizedKey struct {
	key  replica.Key
	size int
}

// entry is a shipment in a line.
type entry struct {
	Shipment
	at    time.Time
	keys  []sizedKey
	size  int
	state state
}

// spreading is a shipment that has arrived, and that further replicas of the data centre are about to store.
type spreading struct {
	at, arrivedAt time.Time
	left          int // acknowledgements
}

// line has the shipments for one data centre. It has no lock and no clock.
type line struct {
	queue  []*entry          // by age; the first has not ended
	sent   map[uint64]*entry // those under way, by id
	failed []*entry          // those whose hints are not begun
	bytes  int               // under way

	spreading map[uint64]spreading // by id

	movedAt  time.Time // of the last acknowledgement, or of a shipment when none was under way
	newest   time.Time // when the newest acknowledged shipment was added
	slowAt   time.Time // when a shipment was last too old
	carried  [2]int    // acknowledged bytes in the period since periodAt, and in the one before
	periodAt time.Time
}

func (l *line) add(e *entry) {
	if len(l.sent) == 0 {
		l.movedAt = e.at
	}
	if earlier := l.sent[e.ID]; earlier != nil {
		l.fail(earlier)
	}
	l.queue, l.sent[e.ID], l.bytes = append(l.queue, e), e, l.bytes+e.size
}

func (l *line) isFull(now time.Time) bool {
	if len(l.sent) == 0 {
		return false
	}
	if now.Sub(l.queue[0].at) > maxDelay {
		l.slowAt = now
		return true
	}
	l.beginPeriod(now)
	allowed := burst
	if now.Sub(l.slowAt) < waryFor {
		allowed = waryBurst
	}
	return l.bytes >= min(allowed+l.carried[0]+l.carried[1], maxBytes)
}

// beginPeriod forgets what was carried before the last two periods. Together they last maxDelay.
func (l *line) beginPeriod(now time.Time) {
	switch age := now.Sub(l.periodAt); {
	case age >= maxDelay:
		l.carried, l.periodAt = [2]int{}, now
	case age >= maxDelay/2:
		l.carried, l.periodAt = [2]int{0, l.carried[0]}, now
	}
}

func (l *line) arrive(e *entry, now time.Time) {
	l.beginPeriod(now)
	l.carried[0], l.movedAt = l.carried[0]+e.size, now
	if e.at.After(l.newest) {
		l.newest = e.at
	}
	l.giveUp(e)
	l.end(e)
	l.spreading[e.ID] = spreading{e.at, now, e.Replicas}
}

// spread counts an acknowledgement of a shipment that has arrived.
func (l *line) spread(id uint64) {
	if s := l.spreading[id]; s.left > 1 {
		s.left--
		l.spreading[id] = s
	} else {
		delete(l.spreading, id)
	}
}

// oldest returns when the oldest shipment that has not ended was added, or now.
func (l *line) oldest(now time.Time) time.Time {
	if len(l.queue) > 0 {
		return l.queue[0].at
	}
	return now
}

// giveUp ends the wait for the acknowledgement of a shipment.
func (l *line) giveUp(e *entry) {
	delete(l.sent, e.ID)
	e.state, l.bytes = hinting, l.bytes-e.size
}

func (l *line) fail(e *entry) {
	l.giveUp(e)
	l.failed = append(l.failed, e)
}

// expire fails the shipments that are overtaken or too old, and all of them if the line stands still.
func (l *line) expire(now time.Time) {
	maps.DeleteFunc(l.spreading, func(_ uint64, s spreading) bool { return now.Sub(s.arrivedAt) > spreadWithin })
	wait := min(patience+time.Duration(l.bytes/slowestRate)*time.Second, maxPatience)
	standsStill := now.Sub(l.movedAt) > wait
	for _, e := range l.queue {
		if !standsStill && l.newest.Sub(e.at) <= wait && now.Sub(e.at) <= maxPatience {
			return
		}
		if e.state == underWay {
			l.fail(e)
		}
	}
}

func (l *line) end(e *entry) {
	for e.state = ended; len(l.queue) > 0 && l.queue[0].state == ended; l.queue = l.queue[1:] {
		l.queue[0] = nil
	}
}
