package storage

import (
	"time"

	"kvstore/storage/internal/cache"
)

// populateRest is the ratio of pause to work while the cache is populated. The work takes at most a
// fiftieth of a processor.
const populateRest = 50

// runPopulator is the goroutine that allocates the cache's memory. It begins when the first
// memtable is full, and keeps pace with the data. So an engine gets only the memory that it soon needs.
func (d *DB) runPopulator() {
	select {
	case <-d.populator.c:
	case <-d.quit:
		return
	}
	timer := time.NewTimer(0)
	defer timer.Stop()
	worked, allocated := time.Duration(0), int64(0)
	whole := d.cache.Populate(func(took time.Duration) bool {
		worked, allocated = worked+took, allocated+cache.PopulateStep
		timer.Reset(populateRest * took)
		select {
		case <-timer.C:
			return d.awaitData(allocated)
		case <-d.quit:
			return false
		}
	})
	d.logger.Debug().Bool("whole", whole).Int64("bytes", allocated).Dur("took_ms", worked).Msg("the memory of the block cache is allocated")
}

// awaitData waits until reads or flushes may soon have cached some bytes. It returns false if the engine closes.
func (d *DB) awaitData(bytes int64) bool {
	for s := d.acquire(); s != nil; s = d.acquire() {
		tables := s.version.levelBytes() + s.version.sizes[valueLevel]
		data := max(tables, d.metrics.flushBytes.Load()) + d.options.MemtableSize
		if s.release(); data >= bytes {
			return true
		}
		select {
		case <-d.populator.c:
		case <-d.quit:
			return false
		}
	}
	return false
}
