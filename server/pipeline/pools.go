package pipeline

import (
	"sync"

	"kvstore/storage/prefetch"
)

// MaxPooledBuffer is the capacity of the largest buffer that returns to a pool. Larger ones held a
// large value and are left to the garbage collector.
const MaxPooledBuffer = 256 << 10

// buffer wraps a byte slice, so that putting it into a sync.Pool does not allocate.
type buffer struct{ b []byte }

// pools share the memory of running commands between connections, so that idle ones need little.
type pools struct {
	buffers sync.Pool // *buffer
	calls   sync.Pool // *call
	gathers sync.Pool // *gather

	transactions sync.Pool // *transaction
	series       sync.Pool // *series
	bursts       sync.Pool // *burst
	burstInputs  sync.Pool // *burstInput
}

func (p *pools) init() {
	p.buffers.New = func() any { return &buffer{b: make([]byte, 0, 1024)} }
	p.gathers.New = func() any { return new(gather) }
	p.bursts.New = func() any { return new(burst) }
	p.burstInputs.New = func() any { return new(burstInput) }
	p.calls.New = func() any { return newCall() }
}

func (p *pools) buffer() *buffer { return p.buffers.Get().(*buffer) }

func (p *pools) freeBuffer(b *buffer) {
	if cap(b.b) <= MaxPooledBuffer {
		b.b = b.b[:0]
		p.buffers.Put(b)
	}
}

func (p *pools) call() *call {
	c := p.calls.Get().(*call)
	prefetch.Value(c)
	return c
}

func (p *pools) freeCall(c *call) {
	if cap(c.Out) > MaxPooledBuffer {
		c.Out = c.room[:0]
	}
	if c.More != nil {
		c.More.Close()
	}
	c.More, c.Paged = nil, false
	c.Key, c.Args, c.Err, c.After, c.Sender = nil, nil, nil, nil, nil
	c.pipeline, c.gather, c.lookedUp = nil, nil, nil
	p.calls.Put(c)
}
