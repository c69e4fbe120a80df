package registry

import (
	"cmp"
	"encoding/binary"
	"errors"
	"maps"
	"slices"

	"kvstore/cluster/ring"
)

// version orders the entries of one name. The zero version is that of a name without an entry.
type version struct {
	time int64 // Unix nanoseconds; above that of the entry that it replaces
	node ring.NodeID
}

func (v version) after(o version) bool {
	return cmp.Or(cmp.Compare(v.time, o.time), cmp.Compare(v.node, o.node)) > 0
}

type entry struct {
	version
	base  version // of the entry that it replaces
	value string  // "" for a deletion
}

// entries maps names to entries.
type entries map[string]entry

// entryHead is the size of an encoded entry without its name and value.
const entryHead = 6 * 8

var errMalformed = errors.New("malformed list of users or functions")

// append encodes the entries by name. Each has six big-endian numbers of 8 bytes, and two strings:
//
//	time ‖ node ‖ time of base ‖ node of base ‖ length of name ‖ length of value ‖ name ‖ value
func (all entries) append(dst []byte) []byte {
	for _, name := range slices.Sorted(maps.Keys(all)) {
		e := all[name]
		for _, n := range [...]uint64{uint64(e.time), uint64(e.node), uint64(e.base.time), uint64(e.base.node), uint64(len(name)), uint64(len(e.value))} {
			dst = binary.BigEndian.AppendUint64(dst, n)
		}
		dst = append(append(dst, name...), e.value...)
	}
	return dst
}

func decodeEntries(b []byte) (entries, error) {
	all := entries{}
	for len(b) > 0 {
		if len(b) < entryHead {
			return nil, errMalformed
		}
		at := func(i int) uint64 { return binary.BigEndian.Uint64(b[8*i:]) }
		rest, name, value := b[entryHead:], at(4), at(5)
		if left := uint64(len(rest)); name > left || value > left-name {
			return nil, errMalformed
		}
		all[string(rest[:name])] = entry{version{int64(at(0)), ring.NodeID(at(1))}, version{int64(at(2)), ring.NodeID(at(3))}, string(rest[name : name+value])}
		b = rest[name+value:]
	}
	return all, nil
}

// size returns the bytes of the names and values that are not deleted.
func (all entries) size() (bytes int) {
	for name, e := range all {
		if e.value != "" {
			bytes += len(name) + len(e.value)
		}
	}
	return bytes
}

// writtenBy returns the entries whose version is that of a node.
func (all entries) writtenBy(id ring.NodeID) entries {
	return all.where(func(_ string, e entry) bool { return e.node == id })
}

// newerThan returns the entries that would change other.
func (all entries) newerThan(other entries) entries {
	return all.where(func(name string, e entry) bool { return e.after(other[name].version) })
}

func (all entries) where(meets func(name string, e entry) bool) entries {
	some := entries{}
	for name, e := range all {
		if meets(name, e) {
			some[name] = e
		}
	}
	return some
}

// message is a request or an answer:
//
//	flags (1) ‖ digest of the sender's entries (8) ‖ entries
//
// An answer has all entries if the digests differ, and none otherwise.
type message struct {
	flags   byte
	digest  uint64
	entries entries
}

const (
	conditional = 1 << iota // request: store the entries only if there is none after their bases
	conflict                // answer: that condition did not hold
	unsaved                 // answer: the entries are in force, but not on disk
	ownOnly                 // both: in place of all entries, the answer has those that its sender has written
)

func (m message) encode() []byte {
	return m.entries.append(binary.BigEndian.AppendUint64([]byte{m.flags}, m.digest))
}

func decodeMessage(b []byte) (message, error) {
	if len(b) < 9 {
		return message{}, errMalformed
	}
	all, err := decodeEntries(b[9:])
	return message{b[0], binary.BigEndian.Uint64(b[1:]), all}, err
}
