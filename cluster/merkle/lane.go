package merkle

import (
	"context"
	"math"
	"runtime"
	"time"
)

// lane limits the processor time for reading and merging whole pages of records, which are
// processed in slices. Without clients all processors may be used. With clients one slice runs at a
// time, followed by a pause of pauseFactor its duration, or pauseFactorBusy when the node is busy.
// So a goroutine that serves clients finds a free processor, and never waits behind a page for each
// moving partition. On a slower machine slices take longer, and so do the pauses.
type lane struct {
	clients, busy func() bool

	all    chan struct{}  // a token for each running slice
	shared chan time.Time // contains the earliest start of the next slice with clients
}

const (
	// pauseFactor and pauseFactorBusy leave a half and a third of one processor to the lane.
	pauseFactor, pauseFactorBusy = 1, 2
	// maxPause bounds a pause. A slice that takes a millisecond was delayed by other programs,
	// against which longer pauses do not help.
	maxPause = pauseFactorBusy * time.Millisecond
	// sliceKeys is the number of keys that are merged in about a third of a millisecond.
	sliceKeys = 256
	// pageKeys is the number of keys that are read in that time. It bounds a page when there are clients.
	pageKeys = 1024
)

func newLane(clients, busy func() bool) *lane {
	l := &lane{clients: clients, busy: busy, all: make(chan struct{}, runtime.GOMAXPROCS(0)), shared: make(chan time.Time, 1)}
	l.shared <- time.Time{}
	return l
}

// run runs a slice when the lane allows it. It returns the error of fn or of ctx.
func (l *lane) run(ctx context.Context, fn func() error) error {
	if !l.clients() {
		select {
		case l.all <- struct{}{}:
		case <-ctx.Done():
			return ctx.Err()
		}
		defer func() { <-l.all }()
		return fn()
	}
	var next time.Time
	select {
	case next = <-l.shared:
	case <-ctx.Done():
		return ctx.Err()
	}
	if wait := time.Until(next); wait > 0 && !sleep(ctx, wait) {
		l.shared <- next
		return ctx.Err()
	}
	began := time.Now()
	err := fn()
	times := time.Duration(pauseFactor)
	if l.busy() {
		times = pauseFactorBusy
	}
	ended := time.Now()
	l.shared <- ended.Add(min(times*ended.Sub(began), maxPause))
	return err
}

// page returns the present limit for the keys of a page.
func (l *lane) page() int {
	if l.clients() {
		return pageKeys
	}
	return math.MaxInt
}
