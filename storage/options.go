package storage

import (
	"cmp"
	"fmt"
	"runtime"
	"time"

	"github.com/rs/zerolog"

	"kvstore/storage/jobs"
	"kvstore/storage/manifest"
	"kvstore/storage/vfs"
)

// SyncPolicy determines when the log is synced. Under every policy a committed write survives the
// death of the process. The policies differ in the writes that survive a loss of power.
type SyncPolicy uint8

const (
	// SyncEverySecond syncs in the background once per second, and after each MiB. A loss of power
	// loses the writes of at most about the last second.
	SyncEverySecond SyncPolicy = iota
	// SyncAlways syncs before Commit returns. Concurrent commits share one sync.
	SyncAlways
	// SyncNever leaves writeback to the operating system.
	SyncNever
)

// String returns the policy's name in the configuration file.
func (p SyncPolicy) String() string {
	switch p {
	case SyncEverySecond:
		return "everysec"
	case SyncAlways:
		return "always"
	case SyncNever:
		return "never"
	}
	return fmt.Sprintf("SyncPolicy(%d)", uint8(p))
}

const (
	// MaxKeySize is the maximum length of a key: 64 KiB for the user key and 64 bytes for the
	// layout around it.
	MaxKeySize = maxUserKey + 64
	maxUserKey = 64 << 10
	// MaxValueSize is the maximum length of a value: the limit of a Redis string and 1 MiB for the
	// metadata stored with it.
	MaxValueSize = 512<<20 + 1<<20
	// MaxBatchSize is the maximum encoded size of a Batch, which becomes one record of the log.
	MaxBatchSize = 1 << 30
	// maxMemtableSize ensures that a memtable and a batch together fit into one log record.
	maxMemtableSize = 1<<30 - 1<<20
)

// Options configure an engine. The zero value is valid; EnsureDefaults sets the defaults.
type Options struct {
	// FS is the file system. The default is that of the operating system.
	FS    vfs.FS
	Fsync SyncPolicy
	// Compression is the compression of table blocks: "s2" (default), "zstd" or "none". Level 0 is
	// never compressed.
	Compression string
	// MemtableSize is the size in bytes at which a memtable is flushed to a table; default 64 MiB.
	MemtableSize int64
	// CacheSize is the size of the block cache in bytes; default 256 MiB.
	CacheSize int64
	// Memory is that of the machine or the container in bytes, or 0 if it is unknown. Merges into levels that
	// do not fit into it leave the page cache to lookups, and so do long values once the data exceeds it. It also
	// bounds how far scans read ahead in value tables.
	Memory int64
	// Logger receives the engine's log messages; the default discards them.
	Logger zerolog.Logger
	// ScrubPeriod is the period in which the scrubber verifies all data once. 0 disables the
	// scrubber.
	ScrubPeriod time.Duration
	// Reserve is the disk space that is kept for deletions, and for opening the engine, when the
	// disk is full. It is limited to an eighth of the free space at its creation. 0 disables the
	// reserve.
	Reserve int64
	// MaxQuarantine is the total size of the damaged tables in the quarantine, in bytes; default 1
	// GiB. The latest one is kept whatever its size.
	MaxQuarantine int64
	// OnDamage, if set, is called after a damaged table was replaced. It is called from Open and
	// from one goroutine of the engine, and must not call the engine.
	OnDamage func(Damage)

	// Nice, if set, is called at the start of each goroutine that does long background work:
	// flushes, compactions, scrubbing and salvaging. It may lower the priority of the calling
	// thread for the life of the goroutine.
	Nice func()
	// SelfPaced means that writers call Owed and wait elsewhere. Without it, a write itself sleeps
	// when flushes or compactions fall behind.
	SelfPaced bool

	// Heads, if set, describes records for NewHeadIter. New tables store these descriptions.
	Heads Heads
	// MaxOpenTables is the number of tables whose files stay open; default 16,384.
	MaxOpenTables int
	// Jobs gets the results of background work. It may be nil.
	Jobs *jobs.Board

	// MaxImmutable is the number of full memtables that may wait for a flush before writers block;
	// default 2.
	MaxImmutable int
	// BlockSize is the size of a table block before compression, in bytes; default 4 KiB.
	BlockSize int
	// TableSize is the approximate size of a table in a small level below 0, in bytes. The default is half
	// a memtable, but at least 4 and at most 32 MiB. Tables then grow with their level, up to 32 MiB.
	TableSize int64
	// LevelSize is the target size in bytes of the first level below level 0 that has data. Each
	// further level is LevelRatio times larger. The default is four memtables, or two tables if
	// that is more. A merge of level 0 then rewrites about as much data as it adds. With the default, the
	// level grows with the tree up to 32 memtables, if the disk has room.
	LevelSize int64
	// LevelRatio is the size ratio of two adjacent levels; default 10.
	LevelRatio int
	// L0Trigger is the number of tables in level 0 that starts a compaction; default 4. A merge that would
	// rewrite more than it adds waits for twice as many.
	L0Trigger int
	// L0Stop is the number of tables in level 0 at which flushes wait for a compaction; default 48.
	L0Stop int
	// CompactionWorkers is the number of concurrent compactions; default half the processors, at
	// most 4.
	CompactionWorkers int

	stageFrom int // tests lower it; see defaultStageFrom

	// maxTableSize and maxLevelSize end the growth of TableSize and LevelSize. A size that is set does not grow.
	maxTableSize, maxLevelSize int64
}

// EnsureDefaults replaces zero fields by their defaults.
func (o *Options) EnsureDefaults() {
	if o.FS == nil {
		o.FS = vfs.OS{}
	}
	if o.Nice == nil {
		o.Nice = func() {}
	}
	if o.Compression == "" {
		o.Compression = "s2"
	}
	orDefault(&o.MemtableSize, 64<<20)
	orDefault(&o.CacheSize, 256<<20)
	orDefault(&o.MaxQuarantine, 1<<30)
	orDefault(&o.stageFrom, defaultStageFrom)
	orDefault(&o.MaxImmutable, 2)
	orDefault(&o.BlockSize, 4<<10)
	orDefault(&o.MaxOpenTables, 16384)
	orDefault(&o.maxTableSize, cmp.Or(o.TableSize, 32<<20))
	orDefault(&o.TableSize, min(32<<20, max(4<<20, o.MemtableSize/2)))
	orDefault(&o.maxLevelSize, cmp.Or(o.LevelSize, 32*o.MemtableSize))
	orDefault(&o.LevelSize, max(4*o.MemtableSize, 2*o.TableSize))
	orDefault(&o.LevelRatio, 10)
	orDefault(&o.L0Trigger, 4)
	orDefault(&o.L0Stop, 48)
	orDefault(&o.CompactionWorkers, min(4, max(1, runtime.GOMAXPROCS(0)/2)))
}

func orDefault[T int | int64](field *T, value T) {
	if *field == 0 {
		*field = value
	}
}

// Validate returns an error for the first option that is out of range.
func (o *Options) Validate() error {
	switch {
	case o.Fsync > SyncNever:
		return fmt.Errorf("storage option Fsync: %v is not a policy", o.Fsync)
	case o.Compression != "s2" && o.Compression != "zstd" && o.Compression != "none":
		return fmt.Errorf("storage option Compression: %q is not s2, zstd or none", o.Compression)
	}
	for _, r := range []struct {
		name            string
		value, min, max int64
	}{
		{"MemtableSize", o.MemtableSize, 4 << 10, maxMemtableSize},
		{"CacheSize", o.CacheSize, 0, 1 << 50},
		{"MaxImmutable", int64(o.MaxImmutable), 1, 64},
		{"BlockSize", int64(o.BlockSize), 128, 1 << 20},
		{"TableSize", o.TableSize, 1 << 10, 1 << 40},
		{"MaxOpenTables", int64(o.MaxOpenTables), 1, 1 << 30},
		{"LevelSize", o.LevelSize, 1 << 10, 1 << 50},
		{"LevelRatio", int64(o.LevelRatio), 2, 100},
		{"L0Trigger", int64(o.L0Trigger), 1, 1000},
		{"L0Stop", int64(o.L0Stop), int64(o.L0Trigger) + 1, 10000},
		{"CompactionWorkers", int64(o.CompactionWorkers), 1, 64},
	} {
		if r.value < r.min || r.value > r.max {
			return fmt.Errorf("storage option %s: %d is not between %d and %d", r.name, r.value, r.min, r.max)
		}
	}
	return nil
}

// levels is the number of levels of the tree.
const levels = manifest.Levels
