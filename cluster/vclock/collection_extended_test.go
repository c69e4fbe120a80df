package vclock

import (
	"bytes"
	"errors"
	"slices"
	"testing"
)

// streamOf returns a stream with a tip and an entry for each of the dots.
func streamOf(dots ...Dot) *Object {
	var elements Elements
	add := func(section, last byte, dot Dot) {
		key := []byte{byte(TypeStream), section, last}
		element := Object{Context: Context{Entries: []Dot{dot}}, Siblings: []Sibling{{Dot: dot, Kind: String}}}
		elements = elements.Append(key, element.Append(nil))
	}
	add(StreamTips, 0, dots[0])
	for i, dot := range dots {
		add(StreamEntries, byte(i), dot)
	}
	last := dots[len(dots)-1]
	o := &Object{Context: Context{Entries: []Dot{last}}, Siblings: []Sibling{{Dot: last, Kind: Edit, Value: []byte{byte(TypeStream)}}}}
	o.Collection = Collection{Used: true, Extended: true}
	o.Collection.SetElements(elements)
	return o
}

func TestExtendedHead(t *testing.T) {
	o := streamOf(Dot{1, 5}, Dot{1, 6})
	o.Collection.Trimmed.Add(Dot{1, 4})
	b := o.Append(nil)
	var got Object
	if err := got.Decode(b); err != nil || b[0] != formExtended || !bytes.Equal(got.Append(nil), b) {
		t.Fatalf("%x decodes to %+v: %v", b, got, err)
	}
	if !HasCollection(b) || PeekType(b) != TypeStream || !got.Collection.Trimmed.Covers(Dot{1, 4}) {
		t.Errorf("%x is no trimmed stream", b)
	}
	counts := bytes.Index(b, []byte{1, byte(TypeStream), 3, optionTrimmed})
	for name, at := range map[string]int{"type": counts + 1, "option": counts + 3} {
		newer := slices.Clone(b)
		newer[at] = 99
		if err := got.Decode(newer); !errors.Is(err, ErrNewer) {
			t.Errorf("an unknown %s: %v", name, err)
		}
	}
	for n := range len(Head(b)) {
		if err := got.Decode(b[:n]); !errors.Is(err, ErrCorrupt) {
			t.Errorf("the first %d bytes: %v", n, err)
		}
	}
}

func TestTrimmedCoversOnlyEntries(t *testing.T) {
	a, b := streamOf(Dot{1, 5}, Dot{1, 6}), streamOf(Dot{1, 5}, Dot{1, 6})
	b.Collection.Trimmed.Add(Dot{1, 5})
	var merged Object
	if Merge(&merged, a, b); merged.Collection.Summary.Counts[TypeStream] != 2 {
		t.Errorf("%d elements are left, want the second entry and the tip", merged.Collection.Summary.Counts[TypeStream])
	}
	if a.Covers(b) || !merged.Covers(a) {
		t.Errorf("the untrimmed copy covers the trimmed one: %v; the merge covers it: %v", a.Covers(b), merged.Covers(a))
	}
}
