package bloom

import (
	"errors"
	"slices"

	"kvstore/cluster/types/collection"
)

// The errors of Reserve and Add. Clients know the first one from Redis.
var (
	ErrFull     = errors.New("non scaling filter is full")
	ErrTooLarge = errors.New("a Bloom filter may have 4 GiB and 500 layers")
)

// Filter is the filter of one key during a command. Its edits take effect with Save.
type Filter struct {
	chunks
	layers []layer // by capacity and number
	work   int     // see collection.Payer
}

// Open returns the filter in a collection. If that has no layer, it is an empty one with the Defaults.
func Open(col *collection.Copy) *Filter {
	f := &Filter{chunks: chunks{col: col}}
	col.EachKey(layerPrefix, layerPrefix, func(key []byte) bool {
		if len(key) != layerKeySize {
			collection.Require(collection.ErrPage)
		}
		f.layers = append(f.layers, layerOf(key))
		return true
	})
	if len(f.layers) == 0 {
		_ = f.Reserve(Defaults()) // they fit
	}
	return f
}

// Reserve gives the filter of a new key its first layer.
func (f *Filter) Reserve(o Options) error {
	rate := min(o.Rate, MaxRate)
	o.IsFixed = o.IsFixed || o.Expansion == 0
	if !o.IsFixed {
		rate /= 2 // the later layers share the other half
	}
	s, fits := shapeFor(o.Capacity, rate, maxBytes)
	if !fits {
		return ErrTooLarge
	}
	f.layers = f.layers[:0]
	f.addLayer(layer{Shape: s, Growth: o.Growth})
	return nil
}

func (f *Filter) addLayer(l layer) {
	l.first, l.isTouched = layerOf(l.appendKey(f.col.Scratch())).first, true
	f.layers = append(f.layers, l)
}

func (f *Filter) last() *layer { return &f.layers[len(f.layers)-1] }

func (f *Filter) count(l *layer) int {
	return int(f.col.CountAt(l.appendKey(f.col.Scratch()))) + l.added
}

// Has reports whether an item may have been added.
func (f *Filter) Has(item []byte) bool { return f.holder(hashOf(item)) != nil }

// holder returns a layer that has all bits of an item, or nil.
func (f *Filter) holder(h hash) *layer {
	const probeCost = 16 // the bytes of pages that take as long to read
	for n := range slices.Backward(f.layers) {
		l, i := &f.layers[n], 0
		for i < l.Hashes && f.isSet(l.place(h, i)) {
			i++
		}
		f.work += probeCost * l.Hashes
		if f.col.Pay(f.work); i == l.Hashes {
			return l
		}
	}
	return nil
}

// Add adds an item, and reports whether Has would have denied it.
func (f *Filter) Add(item []byte) (isNew bool, err error) {
	h, isSole := hashOf(item), f.col.Situation().Sole
	l := f.holder(h)
	if isNew = l == nil; isNew {
		if err := f.makeRoom(); err != nil {
			return false, err
		}
		l = f.last()
		l.added++
	} else if isSole {
		return false, nil
	}
	l.isTouched = true
	for i := range l.Hashes {
		if id, at, mask := l.place(h, i); !isSole || !f.isSet(id, at, mask) { // see Merging in the package comment
			f.edit(id)[at] |= mask
		}
	}
	return isNew, nil
}

// makeRoom adds a layer if the last one is full.
func (f *Filter) makeRoom() error {
	last, room := f.last(), maxBytes
	switch {
	case f.count(last) < last.Capacity:
		return nil
	case last.IsFixed:
		return ErrFull
	}
	for i := range f.layers {
		room -= f.layers[i].Bytes
	}
	s, fits := shapeFor(last.Capacity*last.Expansion, last.Rate/2, room)
	if !fits || max(len(f.layers), last.number+1) >= maxLayers {
		return ErrTooLarge
	}
	f.addLayer(layer{Shape: s, Growth: last.Growth, number: last.number + 1})
	return nil
}

// Save writes the edits. Layers come last, so that a flush or a deadline which spares a chunk spares its layer too.
func (f *Filter) Save() {
	f.write()
	for i := range f.layers {
		if l := &f.layers[i]; l.isTouched {
			f.col.AddCount(l.appendKey(f.col.Scratch()), int64(l.added))
			l.isTouched, l.added = false, 0
		}
	}
}
