package sim

import "time"

// FirstShort is the first seed of a short run. A short run has the clients, faults and invariants
// of its profile, but fewer rounds and almost no idle time between them.
const FirstShort = 1_000_000

const (
	// shortWaits divides the long waits of a short run: idle time, lasting faults and inspections.
	shortWaits = 30
	// shortRepairs divides the comparison period and the age at which tombstones are collected.
	shortRepairs = 8
	// shortWork divides the operations and the partitions.
	shortWork = 4
)

func (c *Config) short() bool { return c.Seed >= FirstShort }

// scaled returns the time that a wait of a long run takes in this run.
func (c *Config) scaled(d time.Duration) time.Duration {
	if c.short() {
		return d / shortWaits
	}
	return d
}

// shorten adapts the configuration of a profile to a short run. Memtables shrink with the
// operations, so that flushes and compactions still happen.
func (c *Config) shorten() {
	c.Ops /= shortWork
	c.OnChange /= 2
	c.Storage.MemtableSize = max(c.Storage.MemtableSize/shortWork, 4<<10)
	c.Partitions = min(c.Partitions, max(c.Partitions/shortWork, 4))
	c.Period /= shortRepairs
	c.Delay /= shortRepairs
}
