package coordinator

import "time"

// PauseAfter is how long this process must have been stopped for its knowledge of other nodes to be
// void. It is many times what a busy machine delays a goroutine. It is less than the time after
// which other nodes close the connections and have fallbacks serve for this node.
const PauseAfter = 500 * time.Millisecond

// Heartbeat says that this process is running. It has to be called every few ticks. After an interval of
// more than PauseAfter, other nodes may have written in place of this one.
func (c *Coordinator) Heartbeat(now time.Time) {
	c.noticePause(now)
	c.beat.Store(now.UnixNano())
	if c.tellBypasses() || c.syncer.due.Load() {
		c.o.EndTurn()
	}
}

// noticePause unsettles all partitions if this process was stopped until now. Writes call it too,
// because they may run before the first Heartbeat after a pause.
func (c *Coordinator) noticePause(now time.Time) {
	// The monotonic clock stops while the machine sleeps, so this compares wall clocks.
	if last := c.beat.Load(); last != 0 && now.UnixNano()-last > int64(PauseAfter) {
		c.unsettle(c.o.Self)
	}
}
