package ring

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/cespare/xxhash/v2"

	"kvstore/cluster/internal/codec"
	"kvstore/config/profile"
)

// Decode decodes a ring and checks it like a newly built one. The ring shares no memory with b.
func Decode(b []byte) (*Ring, error) { return decode(b, byIndex) }

func decode(b []byte, refs naming) (*Ring, error) {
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
	d := decoder{codec.NewReader(body[len(codecMagic)+1:]), refs}
	r := &Ring{ClusterID: d.Uint64(), ClusterName: d.text()}
	d.ring(r)
	if version > 2 {
		d.relieved(r)
		if version == 3 && len(r.relieved()) == 0 {
			d.Fail()
		}
	}
	if version > 3 {
		r.FormerN, r.FormerPerDC = d.replication()
		if version == 4 && r.FormerN == 0 {
			d.Fail()
		}
	}
	r.Protected = version == 5
	if version > 5 {
		for _, flag := range r.flags() {
			*flag = d.bool()
		}
		if version == 6 && !r.hasAuto() {
			d.Fail()
		}
	}
	if version > 6 {
		if d.preferred(r); version == 7 && len(r.Preferred) == 0 {
			d.Fail()
		}
	}
	if version > 7 {
		r.Doublings, r.Preparing = int(d.Byte()), d.bool()
		if isPlain := r.Doublings == 0 && !r.Preparing; isPlain && version == 8 {
			d.Fail()
		}
	}
	r.LocalPrimaries = version == 9
	if version > 9 {
		r.LocalPrimaries, r.Follows, r.OnePrimary = d.bool(), d.bool(), d.bool()
		if isPlain := !r.Follows && !r.OnePrimary; isPlain && version == 10 {
			d.Fail()
		}
	}
	if version > 10 {
		if d.standbys(r); version == 11 && !r.hasStandby() {
			d.Fail()
		}
	}
	if version > 11 {
		if r.Profile = profile.Profile(d.Byte()); r.Profile == profile.None || !r.Profile.IsValid() {
			d.Fail()
		}
	}
	if version > 12 {
		if r.Agreement = Agreement(d.Byte()); r.Agreement == ByRegisters {
			d.Fail()
		}
	}
	if d.Failed() || d.More() {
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

// decoder reads the fields of a ring.
type decoder struct {
	codec.Reader
	refs naming
}

// ref reads a reference to a member, and returns its index or noMember.
func (d *decoder) ref(r *Ring) uint16 {
	if d.refs == byIndex {
		return d.Uint16()
	}
	id := NodeID(d.Uint64())
	if at, found := r.Index(id); found {
		return uint16(at)
	}
	if id != 0 {
		d.Fail()
	}
	return noMember
}

func (d *decoder) ring(r *Ring) {
	r.Generation = d.Uint64()
	r.Epoch = Epoch(d.Uint64())
	r.Planned = Epoch(d.Uint64())
	r.Paused = d.bool()
	r.Q = int(d.Uint16())
	r.N, r.PerDC = d.replication()
	d.members(r)
	for range d.count(int(d.Uint16()), 8) {
		r.Prev = append(r.Prev, NodeID(d.Uint64()))
	}
	for range d.count(int(d.Uint16()), 10) {
		r.Gone = append(r.Gone, Gone{ID: NodeID(d.Uint64()), Removed: d.bool(), Name: d.text()})
	}
	r.starts = make([]uint32, 1, r.Q+1)
	for range r.Q {
		for range d.count(int(d.Byte()), 2) {
			r.table = append(r.table, d.ref(r))
		}
		r.starts = append(r.starts, uint32(len(r.table)))
	}
	for range d.count(int(d.Uint32()), transferSize) {
		t := Transfer{Partition: Partition(d.Uint16()), From: d.id(r), To: d.id(r), Step: Step(d.Byte())}
		r.Transfers = append(r.Transfers, t)
	}
}

// replication reads a configured replica count.
func (d *decoder) replication() (n int, perDC []DCReplicas) {
	n = int(d.Byte())
	for range d.count(int(d.Byte()), 2) {
		perDC = append(perDC, DCReplicas{DC: d.text(), N: int(d.Byte())})
	}
	return n, perDC
}

// relieved reads full weights, which are sorted by member.
func (d *decoder) relieved(r *Ring) {
	before := -1
	for range d.count(int(d.Uint16()), relievedSize) {
		at, full := int(d.ref(r)), math.Float64frombits(d.Uint64())
		if at <= before || at >= len(r.Members) || full == 0 {
			d.Fail()
			return
		}
		r.Members[at].Full, before = full, at
	}
}

// preferred reads the preferred primaries.
func (d *decoder) preferred(r *Ring) {
	for range d.count(int(d.Uint16()), 8) {
		r.Preferred = append(r.Preferred, NodeID(d.Uint64()))
	}
}

// standbys reads the flags of version 11.
func (d *decoder) standbys(r *Ring) {
	for i := range r.Members {
		r.Members[i].Standby = d.bool()
	}
}

func (d *decoder) members(r *Ring) {
	for range d.count(int(d.Uint16()), 25+6) {
		m := Member{
			ID:          NodeID(d.Uint64()),
			Incarnation: d.Uint64(),
			Weight:      math.Float64frombits(d.Uint64()),
			State:       State(d.Byte()),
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
	if n > len(d.Rest())/size {
		d.Fail()
		return 0
	}
	return n
}

// id reads a reference to a member and returns the node's id.
func (d *decoder) id(r *Ring) NodeID {
	switch m := d.ref(r); {
	case m == noMember:
		return 0
	case int(m) < len(r.Members):
		return r.Members[m].ID
	}
	d.Fail()
	return 0
}

func (d *decoder) bool() bool {
	b := d.Byte()
	if b > 1 {
		d.Fail()
	}
	return b == 1
}

func (d *decoder) text() string { return string(d.Take(d.Uint(1))) }
