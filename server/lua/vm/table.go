package vm

import (
	"math"
	"math/bits"
)

// Table is a Lua table: an array for the keys from 1 on, and a chained scatter table for the rest.
//
// Lua leaves the order of pairs and the length of a table with holes undefined, but scripts depend
// on both. For example, they search a list for the text that cjson.encode returns. So hashes, sizes
// and the placement of keys are those of the interpreter in Redis.
type Table struct {
	array  []Value
	nodes  []node // the length is 0 or a power of two
	meta   *Table
	free   int32  // no node from here on is unused
	mark   uint32 // of the latest census that counted the table
	frozen bool
	sealed bool // it is frozen by Seal
}

// node keeps its key when the value becomes nil, so that a traversal can continue from it.
type node struct {
	key, value Value
	next       *node
}

// NewTable returns a table with room for the keys 1 to items, and for the given number of others.
func (s *State) NewTable(items, fields int) *Table {
	s.Alloc(tableSize)
	t := &Table{}
	if items+fields > 0 {
		t.resize(s, items, fields)
	}
	return t
}

// Freeze makes t and all tables that it reaches read-only.
func (t *Table) Freeze() {
	if t == nil || t.frozen {
		return
	}
	t.frozen = true
	t.meta.Freeze()
	for _, v := range t.array {
		v.Table().Freeze()
	}
	for _, n := range t.nodes {
		n.value.Table().Freeze()
	}
}

// SetMetatable sets or removes the metatable.
func (t *Table) SetMetatable(s *State, meta *Table) {
	t.checkWritable(s, nil)
	t.meta = meta
}

func (t *Table) checkWritable(s *State, at *site) {
	if t.frozen {
		t.refuseWrite(s, at)
	}
}

func (t *Table) refuseWrite(s *State, at *site) {
	if t.sealed {
		s.failAt(at, "Attempt to modify a table %s", sealedAdvice)
	}
	s.failAt(at, "Attempt to modify a readonly table")
}

// Key returns a string with its hash, which saves time if it is looked up often.
func Key(text string) Value {
	v := String(text)
	v.hash = uint32(len(text))
	for i := len(text) - 1; i >= 0; i-- {
		v.hash ^= v.hash<<5 + v.hash>>2 + uint32(text[i])
	}
	return v
}

func (s *State) hashed(key Value) Value {
	if key.kind != KindString || key.hash != 0 {
		return key
	}
	s.SpendBytes(len(key.Str()))
	return Key(key.Str())
}

// home returns the node at which the chain of a hashed key begins.
func (t *Table) home(key Value) *node {
	mask := uint32(len(t.nodes) - 1)
	switch key.kind {
	case KindString:
		return &t.nodes[key.hash&mask]
	case KindBool:
		return &t.nodes[uint32(key.num)&mask]
	case KindNumber:
		if key.num == 0 {
			return &t.nodes[0] // also for -0
		}
		b := math.Float64bits(key.num)
		return &t.nodes[(uint32(b)+uint32(b>>32))%(mask|1)]
	}
	return &t.nodes[uint32(key.address())%(mask|1)]
}

// item returns the place of key in the array, or nil.
func (t *Table) item(key Value) *Value {
	if i := int(key.num); key.kind == KindNumber && float64(i) == key.num && uint(i-1) < uint(len(t.array)) {
		return &t.array[i-1]
	}
	return nil
}

// find returns the node of key, or nil.
func (t *Table) find(s *State, key Value) *node {
	if len(t.nodes) == 0 || key.IsNil() {
		return nil
	}
	if key.hash == 0 {
		key = s.hashed(key)
	}
	for n := t.home(key); n != nil; n = n.next {
		if n.key.hash == key.hash && s.RawEqual(n.key, key) {
			return n
		}
		s.Spend(1)
	}
	return nil
}

// Get returns t[key] without metamethods.
func (t *Table) Get(s *State, key Value) Value {
	if p := t.item(key); p != nil {
		return *p
	}
	if n := t.find(s, key); n != nil {
		return n.value
	}
	return Value{}
}

// Field returns t[name] without metamethods.
func (t *Table) Field(s *State, name string) Value { return t.Get(s, String(name)) }

// Set assigns t[key] without metamethods.
func (t *Table) Set(s *State, key, v Value) { t.set(s, key, v, nil) }

// SetField assigns t[name] without metamethods.
func (t *Table) SetField(s *State, name string, v Value) { t.Set(s, String(name), v) }

func (t *Table) set(s *State, key, v Value, at *site) {
	t.checkWritable(s, at)
	switch {
	case key.IsNil():
		s.failAt(at, "table index is nil")
	case math.IsNaN(key.num):
		s.failAt(at, "table index is NaN")
	}
	*t.place(s, key) = v
}

// place returns the place of the value of key, and creates it if necessary.
func (t *Table) place(s *State, key Value) *Value {
	if p := t.item(key); p != nil {
		return p
	}
	key = s.hashed(key)
	n := t.find(s, key)
	if n == nil {
		if n = t.insert(s, key); n == nil {
			t.growFor(s, key)
			return t.place(s, key)
		}
	}
	return &n.value
}

// insert adds a key, or returns nil if no node is free. A key displaces another one from its home,
// unless that is the other key's home too.
func (t *Table) insert(s *State, key Value) *node {
	if len(t.nodes) == 0 {
		return nil
	}
	home := t.home(key)
	if home.value.IsNil() {
		home.key = key
		return home
	}
	spare := t.unused()
	if spare == nil {
		return nil
	}
	before := t.home(home.key)
	if before == home {
		*spare, home.next = node{key: key, next: home.next}, spare
		return spare
	}
	for ; before.next != home; before = before.next {
		s.Spend(1)
	}
	before.next = spare
	*spare, *home = *home, node{key: key}
	return home
}

func (t *Table) unused() *node {
	for t.free > 0 {
		if t.free--; t.nodes[t.free].key.IsNil() {
			return &t.nodes[t.free]
		}
	}
	return nil
}

// growFor makes room for one more key. The array gets the largest size 2^n that is over half full.
func (t *Table) growFor(s *State, key Value) {
	const maxArrayBits = 26
	var byBits [maxArrayBits + 1]int
	total := 0
	count := func(key Value) {
		total++
		if i := int(key.num); key.kind == KindNumber && float64(i) == key.num && i >= 1 && i <= 1<<maxArrayBits {
			byBits[bits.Len(uint(i-1))]++
		}
	}
	count(key)
	for key := range t.All(s) {
		count(key)
	}
	size, inArray, sum := 0, 0, 0
	for b := 0; b <= maxArrayBits && 1<<b/2 < total; b++ {
		if sum += byBits[b]; sum > 1<<b/2 {
			size, inArray = 1<<b, sum
		}
	}
	t.resize(s, size, total-inArray)
}

func (t *Table) resize(s *State, items, fields int) {
	array, nodes := t.array, t.nodes
	if items != len(array) {
		s.Alloc(items * valueSize)
		t.array = make([]Value, items)
		copy(t.array, array)
	}
	if fields > 0 {
		fields = 1 << bits.Len(uint(fields-1))
		s.Alloc(fields * nodeSize)
	}
	t.nodes, t.free = make([]node, fields), int32(fields)
	for i := items; i < len(array); i++ {
		if !array[i].IsNil() {
			*t.place(s, Int(i+1)) = array[i]
		}
	}
	for i := range nodes {
		if n := &nodes[len(nodes)-1-i]; !n.value.IsNil() {
			s.Spend(1)
			*t.place(s, n.key) = n.value
		}
	}
}

// Len returns a border of t: an n such that t[n+1] is nil, and t[n] is not or n is 0.
func (t *Table) Len(s *State) int {
	present, absent := 0, len(t.array)
	if absent == 0 || !t.array[absent-1].IsNil() {
		present, absent = absent, absent+1
		for absent < math.MaxInt32/2 && !t.Get(s, Int(absent)).IsNil() {
			present, absent = absent, 2*absent
		}
	}
	for absent-present > 1 {
		if middle := present + (absent-present)/2; t.Get(s, Int(middle)).IsNil() {
			absent = middle
		} else {
			present = middle
		}
	}
	return present
}
