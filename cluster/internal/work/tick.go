package work

import "time"

// UntilTick returns the time until the next multiple of an interval, counted from tick.Origin at the first call.
// Periodic tasks that wait for it wake the process together. Waking is most of what they cost.
func (g *Group) UntilTick(every time.Duration) time.Duration {
	return every - time.Since(g.firstTick())%every
}

// resumeEvery is shorter than the time for which a throttled process runs.
const resumeEvery = 5 * time.Millisecond

// AwaitRunning holds a tick back while a simulation has stopped the process. A real process also gets its due ticks
// when it continues. stopped is nil outside a simulation. The result is false if the group has ended meanwhile.
func (g *Group) AwaitRunning(stopped func() bool) bool {
	for stopped != nil && stopped() {
		select {
		case <-g.Done():
			return false
		case <-time.After(resumeEvery):
		}
	}
	return true
}
