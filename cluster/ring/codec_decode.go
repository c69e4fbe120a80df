package ring

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/cespare/xxhash/v2"
)

// Decode decodes a ring and checks it like a newly built one. The ring shares no memory with b.
func Decode(b []byte) (*Ring, error) {
	if len(b) < len(codecMagic)+1+8 || string(b[:len(codecMagic)]) != codecMagic {
		return nil, fmt.Errorf("%w: not a ring", ErrCorrupt)
	}
	body, sum := b[:len(b)-8], b[len(b)-8:]
	if xxhash.Sum64(body) != binary.BigEndian.Uint64(sum) {
		return nil, fmt.Errorf("%w: checksum", ErrCorrupt)
	}
	version := b[len(codecMagic)]
	switch {
	case version < 2:
		return nil, fmt.Errorf("%w: version %d", ErrCorrupt, version)
	case version > codecVersion:
		return nil, fmt.Errorf("%w: %d", ErrNewer, version)
	}
	d := decoder{rest: body[len(codecMagic)+1:]}
	r := &Ring{ClusterID: d.uint64(), ClusterName: d.text()}
	d.ring(r)
	if version > 2 {
		d.relieved(r)
		d.bad = d.bad || version == 3 && len(r.relieved()) == 0
	}
	if version > 3 {
		r.FormerN, r.FormerPerDC = d.replication()
		d.bad = d.bad || version == 4 && r.FormerN == 0
	}
	r.Protected = version == 5
	if version > 5 {
		for _, flag := range r.flags() {
			*flag = d.bool()
		}
		d.bad = d.bad || !r.hasAuto()
	}
	if d.bad || len(d.rest) > 0 {
		return nil, fmt.Errorf("%w: wrong length", ErrCorrupt)
	}
	for i := 1; i < len(r.Members); i++ {
		if r.Members[i-1].ID >= r.Members[i].ID {
			return nil, fmt.Errorf("%w: members out of order", ErrCorrupt)
		}
	}
	if err := r.assemble(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return r, nil
}

// decoder reads fields from the front of rest. After a field that is missing or invalid, bad is
// true. Once rest was too short, all further fields are zero.
type decoder struct {
	rest []byte
	bad  bool
}

func (d *decoder) ring(r *Ring) {
	r.Generation = d.uint64()
	r.Epoch = Epoch(d.uint64())
	r.Planned = Epoch(d.uint64())
	r.Paused = d.bool()
	r.Q = int(d.uint16())
	r.N, r.PerDC = d.replication()
	d.members(r)
	for range d.count(int(d.uint16()), 8) {
		r.Prev = append(r.Prev, NodeID(d.uint64()))
	}
	for range d.count(int(d.uint16()), 10) {
		r.Gone = append(r.Gone, Gone{ID: NodeID(d.uint64()), Removed: d.bool(), Name: d.text()})
	}
	r.starts = make([]uint32, 1, r.Q+1)
	for range r.Q {
		for range d.count(int(d.byte()), 2) {
			r.table = append(r.table, d.uint16())
		}
		r.starts = append(r.starts, uint32(len(r.table)))
	}
	for range d.count(int(d.uint32()), transferSize) {
		t := Transfer{Partition: Partition(d.uint16()), From: d.id(r), To: d.id(r), Step: Step(d.byte())}
		r.Transfers = append(r.Transfers, t)
	}
}

// replication reads a configured replica count.
func (d *decoder) replication() (n int, perDC []DCReplicas) {
	n = int(d.byte())
	for range d.count(int(d.byte()), 2) {
		perDC = append(perDC, DCReplicas{DC: d.text(), N: int(d.byte())})
	}
	return n, perDC
}

// relieved reads full weights, which are sorted by member.
func (d *decoder) relieved(r *Ring) {
	before := -1
	for range d.count(int(d.uint16()), relievedSize) {
		at, full := int(d.uint16()), math.Float64frombits(d.uint64())
		if at <= before || at >= len(r.Members) || full == 0 {
			d.bad = true
			return
		}
		r.Members[at].Full, before = full, at
	}
}

func (d *decoder) members(r *Ring) {
	for range d.count(int(d.uint16()), 25+6) {
		m := Member{
			ID:          NodeID(d.uint64()),
			Incarnation: d.uint64(),
			Weight:      math.Float64frombits(d.uint64()),
			State:       State(d.byte()),
		}
		for _, text := range m.texts() {
			*text = d.text()
		}
		r.Members = append(r.Members, m)
	}
}

// count returns n if rest has room for n elements of at least size bytes. So damaged input cannot
// cause a large allocation.
func (d *decoder) count(n, size int) int {
	if n > len(d.rest)/size {
		d.bad, d.rest = true, nil
		return 0
	}
	return n
}

func (d *decoder) take(n int) []byte {
	if len(d.rest) < n {
		d.bad, d.rest = true, nil
		return make([]byte, n)
	}
	b := d.rest[:n]
	d.rest = d.rest[n:]
	return b
}

// id reads a member index and returns the node's id.
func (d *decoder) id(r *Ring) NodeID {
	switch m := d.uint16(); {
	case m == noMember:
		return 0
	case int(m) < len(r.Members):
		return r.Members[m].ID
	}
	d.bad = true
	return 0
}

func (d *decoder) bool() bool {
	b := d.byte()
	d.bad = d.bad || b > 1
	return b == 1
}

func (d *decoder) byte() byte     { return d.take(1)[0] }
func (d *decoder) uint16() uint16 { return binary.BigEndian.Uint16(d.take(2)) }
func (d *decoder) uint32() uint32 { return binary.BigEndian.Uint32(d.take(4)) }
func (d *decoder) uint64() uint64 { return binary.BigEndian.Uint64(d.take(8)) }
func (d *decoder) text() string   { return string(d.take(int(d.byte()))) }
