package vclock

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"math/bits"
	"slices"

	"github.com/cespare/xxhash/v2"

	"kvstore/cluster/vclock/hlc"
	"kvstore/storage/pieces"
)

// Elements is a list of elements in the order of their keys:
//
//	element  key length | object length | key | object
//
// A key begins with the Type of its collection. The object holds the versions of that one element.
// An element lives if one of its siblings is no tombstone, so an addition wins over a concurrent
// removal.
type Elements []byte

// longElements is the size from which a list grows in steps; see package pieces.
const longElements = 1 << 20

// Append appends an element whose key follows all others.
func (e Elements) Append(key, object []byte) Elements {
	if len(e) > longElements { // append would copy them in one step, which can stop the whole process
		e = pieces.Grow(e, 2*binary.MaxVarintLen64+len(key)+len(object))
	}
	e = binary.AppendUvarint(binary.AppendUvarint(e, uint64(len(key))), uint64(len(object)))
	return pieces.Append(append(e, key...), object)
}

// Cut splits off the first element. All results are nil if the list is empty or cut short.
func (e Elements) Cut() (key, object []byte, rest Elements) {
	if len(e) >= 2 && e[0]|e[1] < 0x80 {
		mid := 2 + int(e[0])
		if end := mid + int(e[1]); end <= len(e) {
			return e[2:mid:mid], e[mid:end:end], e[end:]
		}
	}
	if len(e) == 0 { // as in each new collection, which should not pay for an error
		return nil, nil, nil
	}
	f := fields{rest: e}
	keySize, objectSize := f.uvarint(), f.uvarint()
	if key, object = f.take(keySize), f.take(objectSize); f.err != nil {
		return nil, nil, nil
	}
	return key, object, f.rest
}

// Seek drops the elements before key. It also returns the object of key, or nil if there is none.
func (e Elements) Seek(key []byte) (object []byte, from Elements) {
	for len(e) > 0 {
		k, object, rest := e.Cut()
		switch order := bytes.Compare(k, key); {
		case order == 0:
			return object, e
		case order > 0:
			return nil, e
		}
		e = rest
	}
	return nil, e
}

// check returns an error unless the elements are well-formed and in order.
func (e Elements) check() error {
	var last, key, object []byte
	for ; len(e) > 0; last = key {
		key, object, e = e.Cut()
		switch {
		case len(object) == 0 || bytes.Compare(last, key) >= 0 || object[0]&formMask == formCollection || object[0]&formMask == formStrict:
			return corrupt("element")
		case Type(key[0]) >= types:
			return ErrNewer
		case !Type(key[0]).IsCollection():
			return corrupt("type of an element")
		}
		if _, _, ok := PeekString(object); !ok {
			if _, _, _, err := PeekNewest(object); err != nil {
				return err
			}
		}
	}
	return nil
}

// PeekString returns dot and value of an encoded object that is one string without a deadline and
// without history, as most elements are. It returns false for all other objects.
func PeekString(object []byte) (dot Dot, value []byte, ok bool) {
	if len(object) < plainSize || object[0] != formPlain|byte(String) {
		return Dot{}, nil, false
	}
	return DecodeDot(object[1:]), object[plainSize:], true
}

// Ages returns the time of the oldest value of an encoded element. If the element does not live,
// that time is 0, and removed is the time of its removal.
func Ages(object []byte) (oldest, removed hlc.Timestamp) {
	if len(object) >= plainSize && object[0]&formMask == formPlain {
		at := DecodeDot(object[1:]).Time
		if Kind(object[0]&kindMask) == Tombstone {
			return 0, at
		}
		return at, 0
	}
	count, b, err := skipContext(object[1:], object[0] == formDotted)
	for ; count > 0 && err == nil; count-- {
		var s Sibling
		if b, err = s.decode(b); err == nil && s.Kind != Tombstone {
			return s.Time, 0
		}
		removed = s.Time
	}
	return 0, removed
}

// ElementDigest returns the hash of an element. The digest of several elements is the XOR of theirs.
func ElementDigest(key, object []byte) uint64 {
	hi, lo := bits.Mul64(xxhash.Sum64(key)|1, pieces.Hash(object)|1)
	return hi ^ lo
}

// Earlier returns the earlier of two times, of which 0 means none.
func Earlier[T ~uint32 | ~uint64 | ~int64](a, b T) T { return T(min(uint64(a)-1, uint64(b)-1) + 1) }

// Second returns the Unix second of a time, and 0 only for the time 0.
func Second(t hlc.Timestamp) uint32 { return uint32(max(t.Millis()/1000, int64(min(t, 1)))) }

// Summary describes a set of elements.
type Summary struct {
	Counts  [types]int    // of the living elements, by type
	Bytes   int           // size of the living elements
	Living  uint64        // digest of the living elements
	Oldest  hlc.Timestamp // of their values; 0 if there are none
	Digest  uint64        // of all elements, removed ones included
	Removed uint32        // Second of the oldest removal; 0 if there is none

	Deadlines Deadlines
}

// Summary returns the summary of the elements.
func (e Elements) Summary() (s Summary) {
	for len(e) > 0 {
		var key, object []byte
		key, object, e = e.Cut()
		digest := ElementDigest(key, object)
		oldest, removed := Ages(object)
		s.Digest ^= digest
		s.Oldest, s.Removed = Earlier(s.Oldest, oldest), Earlier(s.Removed, Second(removed))
		if oldest != 0 {
			s.Counts[key[0]]++
			s.Bytes += len(key) + len(object)
			s.Living ^= digest
			s.Deadlines.Add(FieldDeadline(object))
		}
	}
	return s
}

// Prune removes the values of an element that cleared covers. Tombstones stay until the horizon
// passes them, because their contexts may cover events that cleared does not.
//
// The caller deletes an element without siblings, though its context may know older values. Those
// are removed too: the event that cleared a value either cleared everything that this value had
// seen, or came after a tombstone or a later value of the element.
func (o *Object) Prune(cleared *Context) {
	o.Siblings = slices.DeleteFunc(o.Siblings, func(s Sibling) bool { return s.Kind != Tombstone && cleared.Covers(s.Dot) })
}

// mergeElements merges two lists element by element into new memory, and prunes the result.
func mergeElements(a, b Elements, c *Collection) Elements {
	var x, y, both Object
	var buf []byte
	out := make(Elements, 0, max(len(a), len(b)))
	for len(a) > 0 || len(b) > 0 {
		key, mine, restA := a.Cut()
		otherKey, theirs, restB := b.Cut()
		order := bytes.Compare(key, otherKey)
		if len(a) == 0 || len(b) == 0 {
			order = cmp.Compare(len(b), len(a))
		}
		switch {
		case order < 0:
			theirs, a = mine, restA
		case order > 0:
			key, mine, b = otherKey, theirs, restB
		default:
			a, b = restA, restB
		}
		_, _ = x.Decode(mine), y.Decode(theirs) // a malformed side counts as empty
		mergeSiblings(&both, &x, &y)
		if c.Prune(key, &both); len(both.Siblings) > 0 {
			buf = both.Append(buf[:0])
			out = out.Append(key, buf)
		}
	}
	return out
}

// ForgetOldElements forgets the values of Elements from at or before upTo, as ForgetOld does with
// siblings.
func (o *Object) ForgetOldElements(upTo hlc.Timestamp) {
	if o.Term != 0 {
		return
	}
	var element Object
	var kept Elements
	c := &o.Collection
	for e := c.Elements; len(e) > 0; {
		var key, object []byte
		key, object, e = e.Cut()
		_ = element.Decode(object) // a malformed element counts as empty
		if element.ForgetOld(upTo, nil); len(element.Siblings) > 0 {
			kept = kept.Append(key, element.Append(nil))
		}
	}
	if c.Elements = kept; !o.Paged() {
		c.Summary = kept.Summary()
	}
}
