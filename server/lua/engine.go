package lua

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
)

// Limits bound the scripts of a node.
type Limits struct {
	Time   time.Duration // of one run
	Memory int           // bytes that all runs hold together
	Cache  int           // bytes of compiled scripts
}

// LongText is the length of a script above which compiling it takes too long for an event loop.
const LongText = 8 << 10

// Options configure an engine.
type Options struct {
	Peers     Peers  // nil if there are no other nodes
	Version   string // of Redis, as in "7.2.0"
	Libraries Store  // nil if there are no functions
	Logger    zerolog.Logger
}

// Engine has the scripts of a node.
type Engine struct {
	options   Options
	limits    atomic.Pointer[Limits]
	cache     cache
	compiling sync.Mutex // one long text at a time, which bounds the memory
	runners   sync.Pool  // *runner
	detached  detachedRuns
	memory    atomic.Int64 // that runs have reported
	reading   atomic.Int64 // see AwaitReading
	stopped   atomic.Int64

	known           atomic.Pointer[catalog]
	functionRunners sync.Pool // *runner
}

// NewEngine returns an engine without scripts.
func NewEngine(o Options) *Engine {
	e := &Engine{options: o}
	e.cache.entries, e.detached.runs = map[Digest]*entry{}, map[*meter][]chan<- bool{}
	e.runners.New = func() any { return newRunner(e, false) }
	e.functionRunners.New = func() any { return newRunner(e, true) }
	e.known.Store(new(catalog))
	e.SetLimits(Limits{Time: 5 * time.Second, Memory: 256 << 20, Cache: 64 << 20})
	return e
}

// SetLimits changes the limits, also for running scripts.
func (e *Engine) SetLimits(l Limits) {
	e.limits.Store(&l)
	e.cache.shrink(l.Cache)
}

// Cached returns a script that this node has, or nil.
func (e *Engine) Cached(d Digest) *Script { return e.cache.get(d).script }

// Compile returns the script with the given text and caches it on this node. An error is a Failure.
func (e *Engine) Compile(text []byte) (*Script, error) {
	c, err := e.add(text, e.cache.now(), false)
	return c.script, err
}

func (e *Engine) add(text []byte, at uint64, loaded bool) (c cached, err error) {
	if len(text) > LongText {
		e.compiling.Lock()
		defer e.compiling.Unlock()
	}
	limit := e.limits.Load().Cache
	if c = (cached{e.Cached(DigestOf(text)), at, loaded}); c.script == nil {
		if c.script, err = compile(text, limit-entrySize); err != nil {
			return c, err
		}
	}
	e.cache.add(c, limit)
	return c, nil
}

// Stats describe the scripts of a node.
type Stats struct {
	Cached, CacheBytes int64
	Evicted            int64
	Running            int64 // detached runs
	Memory             int64 // of runs that have allocated more than vm.FreeMemory
	Stopped            int64 // runs that were killed or have reached a limit
}

// Stats returns the current figures.
func (e *Engine) Stats() Stats {
	e.cache.mu.RLock()
	defer e.cache.mu.RUnlock()
	return Stats{
		Cached: int64(len(e.cache.entries)), CacheBytes: int64(e.cache.bytes), Evicted: e.cache.evicted,
		Running: int64(e.detached.count()), Memory: e.memory.Load() + e.reading.Load(), Stopped: e.stopped.Load(),
	}
}
