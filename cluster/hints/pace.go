package hints

import (
	"time"

	"kvstore/cluster/internal/pace"
)

// Grant is what a target allows each node that replays hints to it: the number of batches in
// flight, and a pause before each.
type Grant struct {
	Window int
	Pause  time.Duration
}

const (
	// maxWindow keeps all processors of an idle target at work. With busyWindow, a batch is on its way
	// while the target merges another one.
	maxWindow, busyWindow = 8, 2
	// sufferingPause is the pause for each key while the clients of the target suffer.
	sufferingPause = 500 * time.Microsecond
)

// GrantFor returns what a target allows after a batch with the given number of keys. Its pacer sets
// the rate, because it delays the answers. But it does not bound what a disk that is behind gets.
func GrantFor(l pace.Load, keys int) Grant {
	switch {
	case l.Suffers():
		return Grant{Window: 1, Pause: time.Duration(keys) * sufferingPause}
	case l.Serves():
		return Grant{Window: busyWindow}
	}
	return Grant{Window: maxWindow}
}

// flow controls the batches on their way to one target. It stays within the grant, halves the
// window after each failure, and raises it again with each success.
type flow struct {
	grant    Grant
	share    float64 // part of the granted window that is used, in (0, 1]
	failures int     // in a row
	parts    float64 // batches for each granted one
}

// newFlow returns a flow that starts slowly, until the first grant.
func newFlow() *flow { return &flow{grant: Grant{Window: busyWindow}, share: 1, parts: 1} }

// newDistantFlow returns a flow for the smaller batches of another data centre.
func newDistantFlow() *flow {
	return &flow{grant: Grant{Window: busyWindow}, share: 1.0 / distantParts, parts: distantParts}
}

// queuedAfter is the time of a batch which shows that the line to another data centre is full.
const queuedAfter = time.Second

// queued records an answer that has waited for a full line.
func (f *flow) queued(g Grant) {
	f.grant, f.failures = g, 0
	f.share = max(f.share/2, 1.0/64)
}

// Window returns the allowed number of batches in flight.
func (f *flow) Window() int { return max(1, int(float64(f.grant.Window)*f.parts*f.share)) }

// Pause returns the time to wait before the next batch.
func (f *flow) Pause() time.Duration {
	if f.failures == 0 {
		return f.grant.Pause
	}
	return max(f.grant.Pause, min(minBackoff<<min(f.failures-1, 8), maxBackoff))
}

const (
	minBackoff = 50 * time.Millisecond
	maxBackoff = 5 * time.Second
)

// Succeeded records an answer and its grant.
func (f *flow) Succeeded(g Grant) {
	f.grant, f.failures = g, 0
	f.share = min(1, f.share+0.125/f.parts)
}

// Failed records that a batch was not accepted.
func (f *flow) Failed() {
	f.failures++
	f.share = max(f.share/2, 1.0/64)
}
