package vm

import (
	"strings"
	"unsafe"
)

// FreeMemory is what a run may allocate before the machine measures it for the first time.
const FreeMemory = 1 << 20

const (
	valueSize    = int(unsafe.Sizeof(Value{}))
	nodeSize     = int(unsafe.Sizeof(node{}))
	tableSize    = int(unsafe.Sizeof(Table{}))
	functionSize = int(unsafe.Sizeof(Function{}))
	upvalueSize  = int(unsafe.Sizeof(upvalue{}) + unsafe.Sizeof(&upvalue{}))
	threadSize   = int(unsafe.Sizeof(State{}))

	// sharedString is the length from which a census counts a string once, however many values
	// refer to it. Remembering a shorter one would take as much memory as the string.
	sharedString = 64
)

// Alloc accounts for n bytes that are about to be allocated.
func (m *Machine) Alloc(n int) {
	m.SpendBytes(n)
	if m.credit -= n; m.credit >= 0 {
		return
	}
	size := m.Size() + n
	if err := m.meter.Resize(size); err != nil {
		m.Abort(err)
	}
	// The cost of a census is thus proportional to the allocations since the previous one.
	m.credit = max(FreeMemory, size/4)
}

// Pin is Alloc for memory that is not a value. It counts until the Native function returns.
func (s *State) Pin(n int) {
	s.Alloc(n)
	s.pinned += n
}

// Copy returns a copy of text. A part of a string must be copied, or it would keep the whole alive.
func (s *State) Copy(text string) Value {
	s.Alloc(len(text))
	return String(strings.Clone(text))
}

// Size measures the memory that the run can reach.
func (m *Machine) Size() int {
	m.epoch = max(m.epoch+1, 1)
	c := census{Machine: m, strings: map[uintptr]bool{}, programs: map[*Program]bool{}}
	c.add(m.Globals.Value())
	c.add(m.main.Value())
	for co := range m.coroutines {
		c.add(co.Value())
	}
	for len(c.queue) > 0 {
		v := c.queue[len(c.queue)-1]
		c.queue = c.queue[:len(c.queue)-1]
		switch v.kind {
		case KindTable:
			c.table(v.Table())
		case KindFunction:
			c.function(v.Function())
		case KindThread:
			c.thread(v.Thread())
		}
	}
	return c.bytes
}

// census adds up the sizes of reachable values, like the marking phase of a garbage collector.
type census struct {
	*Machine
	bytes    int
	queue    []Value // marked, and not counted yet
	strings  map[uintptr]bool
	programs map[*Program]bool
}

func (c *census) add(v Value) {
	c.Spend(1)
	var mark *uint32
	switch v.kind {
	case KindString:
		if n := len(v.Str()); n < sharedString {
			c.bytes += n
		} else if !c.strings[v.address()] {
			c.strings[v.address()] = true
			c.bytes += n
		}
	case KindTable:
		mark = &v.Table().mark
	case KindFunction:
		mark = &v.Function().mark
	case KindThread:
		mark = &v.Thread().mark
	}
	if mark != nil && *mark != c.epoch {
		*mark = c.epoch
		c.queue = append(c.queue, v)
	}
}

func (c *census) table(t *Table) {
	c.bytes += tableSize + len(t.array)*valueSize + len(t.nodes)*nodeSize
	if t.meta != nil {
		c.add(t.meta.Value())
	}
	for _, v := range t.array {
		c.add(v)
	}
	for _, n := range t.nodes {
		c.add(n.key)
		c.add(n.value)
	}
}

func (c *census) function(f *Function) {
	c.bytes += functionSize + len(f.upvalues)*upvalueSize
	for _, u := range f.upvalues {
		c.add(*u.place())
	}
	if f.code == nil {
		return
	}
	if p := f.code.program; !c.programs[p] {
		c.programs[p] = true
		c.bytes += p.size
	}
}

func (c *census) thread(s *State) {
	c.bytes += threadSize + max(s.footprint, cap(s.stack)*valueSize) + s.pinned
	for _, v := range s.stack {
		c.add(v)
	}
	// Values above the tops do not count, so they must not keep anything alive.
	clear(s.stack[len(s.stack):cap(s.stack)])
	clear(s.frames[len(s.frames):cap(s.frames)])
}

// Buffer builds a string within the limit of memory.
type Buffer struct {
	s *State
	b []byte
}

// Buffer returns a buffer that appends to b, which may be nil.
func (s *State) Buffer(b []byte) Buffer { return Buffer{s, b} }

// Grow makes room for n more bytes.
func (b *Buffer) Grow(n int) {
	if n > cap(b.b)-len(b.b) {
		size := max(len(b.b)+n, cap(b.b)+cap(b.b)/2, 32)
		b.s.Pin(size - cap(b.b))
		b.b = append(make([]byte, 0, size), b.b...)
	}
}

// Add appends text.
func (b *Buffer) Add(text string) {
	b.s.Spend(1)
	b.Grow(len(text))
	b.b = append(b.b, text...)
}

// AddBytes appends bytes.
func (b *Buffer) AddBytes(bytes ...byte) {
	b.s.Spend(1)
	b.Grow(len(bytes))
	b.b = append(b.b, bytes...)
}

// Bytes returns the content.
func (b *Buffer) Bytes() []byte { return b.b }

// Value returns the content as a string, and ends the use of a buffer that began with nil.
func (b *Buffer) Value() Value {
	b.s.pinned -= cap(b.b)
	return Borrow(b.b)
}
