package lua

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/server/lua/vm"
	"kvstore/storage/budget"
)

// The reasons for which the engine stops a run.
const (
	ErrKilled Failure = "ERR Script killed by user with SCRIPT KILL..."
	ErrTime   Failure = "ERR Script ran longer than script.time_limit; none of its writes were stored"
	ErrMemory Failure = "OOM Script needs more memory than script.memory_limit allows; none of its writes were stored"
)

const (
	// killAge is how long a script runs before SCRIPT KILL takes effect. The command is meant for a
	// script that hangs, and must spare the short ones of other clients.
	killAge = 100 * time.Millisecond
	// yieldEvery is how long a run keeps its processor. With Go's 10 ms, a few dozen endless scripts
	// would delay the event loops noticeably.
	yieldEvery = 200 * time.Microsecond
)

// meter applies the limits to one run. It implements vm.Meter.
type meter struct {
	engine  *Engine
	host    Host
	steps   int           // reported to the host
	bytes   int           // counted in Engine.memory
	began   time.Time     // zero unless the run is detached
	yielded time.Duration // the age at which it last gave up its processor
	doomed  atomic.Bool

	// Of a detached run of a function:
	function string
	command  [][]byte
}

func (m *meter) begin(e *Engine, host Host, script *Script, command [][]byte) {
	if *m = (meter{engine: e, host: host}); host.Detached() {
		if m.began = time.Now(); script != nil && script.function != "" {
			m.function, m.command = script.function, command
		}
		e.detached.add(m)
	}
}

// end releases what the run holds. err is its outcome.
func (m *meter) end(err error) {
	if m.host = nil; m.bytes > 0 {
		m.engine.memory.Add(int64(-m.bytes))
	}
	if _, stopped := err.(Failure); stopped {
		m.engine.stopped.Add(1)
	}
	if !m.began.IsZero() {
		m.engine.detached.remove(m, err == ErrKilled)
		m.command = nil
	}
}

// Continue implements vm.Meter.
func (m *meter) Continue(steps int) error {
	if err := m.host.Work(steps - m.steps); err != nil {
		return err
	}
	m.steps = steps
	return m.checkTime()
}

func (m *meter) checkTime() error {
	if m.began.IsZero() {
		return nil
	}
	switch age := time.Since(m.began); {
	case age >= killAge && m.doomed.Load():
		return ErrKilled
	case age > m.engine.limits.Load().Time:
		return ErrTime
	case age > m.yielded+yieldEvery:
		runtime.Gosched()
		m.yielded = time.Since(m.began)
	}
	return nil
}

// Resize implements vm.Meter. A small run never fails because of large ones.
func (m *meter) Resize(bytes int) error {
	limit, more := m.engine.limits.Load().Memory, bytes-m.bytes
	if bytes > limit {
		return ErrMemory
	}
	if more > 0 && bytes > vm.FreeMemory {
		// It may allocate a quarter more before it reports again.
		if err := budget.Reserve(more + bytes/4); err != nil {
			return err
		}
	}
	m.bytes = bytes
	if total := m.engine.memory.Add(int64(more)); total > int64(limit) && more > 0 && bytes > vm.FreeMemory {
		return ErrMemory
	}
	return nil
}

// AwaitReading waits until the commands of a detached run may hold so many bytes for a reply. Together those
// of all runs keep to the limit of memory; a run that needs more than that reads alone. held is the share of
// the run, which lasts until EndReading, because its transaction keeps the buffers.
func (e *Engine) AwaitReading(ctx context.Context, held *int, bytes int) error {
	limits := e.limits.Load()
	if bytes = min(bytes, limits.Memory); bytes <= *held {
		return nil
	}
	e.EndReading(held) // runs that wait hold nothing, so they cannot wait for each other
	for began := time.Now(); ; time.Sleep(time.Millisecond) {
		if all := e.reading.Load(); all+int64(bytes) <= int64(limits.Memory) && e.reading.CompareAndSwap(all, all+int64(bytes)) {
			*held = bytes
			return nil
		}
		if ctx.Err() != nil || time.Since(began) > limits.Time {
			return budget.ErrShort
		}
	}
}

// EndReading gives back the share of a run.
func (e *Engine) EndReading(held *int) {
	e.reading.Add(-int64(*held))
	*held = 0
}

// detachedRuns are the runs that SCRIPT KILL can reach.
type detachedRuns struct {
	mu   sync.Mutex
	runs map[*meter][]chan<- bool // guarded by mu; each channel gets whether the run was killed
}

func (d *detachedRuns) add(m *meter) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.runs[m] = nil
}

func (d *detachedRuns) remove(m *meter, killed bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, ended := range d.runs[m] {
		ended <- killed
	}
	delete(d.runs, m)
}

func (d *detachedRuns) count() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.runs)
}

// LongestFunction describes the function that has run longest on this node. name is "" if none is detached.
func (e *Engine) LongestFunction() (name string, command []string, age time.Duration) {
	e.detached.mu.Lock()
	defer e.detached.mu.Unlock()
	var longest *meter
	for m := range e.detached.runs {
		if m.function != "" && (longest == nil || m.began.Before(longest.began)) {
			longest = m
		}
	}
	if longest == nil {
		return "", nil, 0
	}
	for _, arg := range longest.command {
		command = append(command, string(arg))
	}
	return longest.function, command, time.Since(longest.began)
}

// kill waits until all present runs, or those of functions, have ended: by themselves or at killAge. It
// reports whether any was killed.
func (d *detachedRuns) kill(ctx context.Context, onlyFunctions bool) (killed bool) {
	d.mu.Lock()
	ended, doomed := make(chan bool, len(d.runs)), 0
	for m := range d.runs {
		if !onlyFunctions || m.function != "" {
			m.doomed.Store(true)
			d.runs[m], doomed = append(d.runs[m], ended), doomed+1
		}
	}
	d.mu.Unlock()
	for range doomed {
		select {
		case k := <-ended:
			killed = killed || k
		case <-ctx.Done():
			return true
		}
	}
	return killed
}
