package work

import "time"

// UntilTick returns the time until the next multiple of an interval, counted from tick.Origin at the first call.
// Periodic tasks that wait for it wake the process together. Waking is most of what they cost.
func (g *Group) UntilTick(every time.Duration) time.Duration {
	return every - time.Since(g.firstTick())%every
}
