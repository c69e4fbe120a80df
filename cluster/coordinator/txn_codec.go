package coordinator

import (
	"encoding/binary"
	"math"

	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/storage/pieces"
)

// The bodies of the messages of transactions. A number is a uvarint, and a string has its length in front.
//
//	entry   flags ‖ db ‖ key ‖ object, or 8 bytes of a digest with the flag DigestOnly, and the term if the key is strict
//	step    op ‖ db ‖ proto ‖ key ‖ number of arguments ‖ arguments
//	result  1 if the key was found, else 0 ‖ reply

// entryOverhead bounds the size of an entry without its key and object.
const entryOverhead = 12

func appendEntry(dst []byte, flags wire.Flags, key replica.Key, object []byte) []byte {
	dst = appendNumber(appendNumber(dst, int(flags)), int(key.DB))
	return appendString(appendString(dst, key.Name), object)
}

func appendStep(dst []byte, s *op.Step) []byte {
	dst = appendString(dst, s.Op.WireName())
	dst = appendString(appendNumber(appendNumber(dst, int(s.DB)), int(s.Proto)), s.Key)
	dst = appendNumber(dst, len(s.Args))
	for _, a := range s.Args {
		dst = appendString(dst, a)
	}
	return dst
}

func appendPartitions(dst []byte, ps []ring.Partition) []byte {
	for _, p := range ps {
		dst = appendNumber(dst, int(p))
	}
	return dst
}

func appendNumber(dst []byte, n int) []byte { return binary.AppendUvarint(dst, uint64(n)) }

func appendString(dst, s []byte) []byte { return pieces.Append(appendNumber(dst, len(s)), s) }

func appendBool(dst []byte, yes bool) []byte {
	if yes {
		return append(dst, 1)
	}
	return append(dst, 0)
}

// fields reads a body. After a malformed field, bad is true and all results are zero.
type fields struct {
	rest []byte
	bad  bool
}

func (r *fields) more() bool { return len(r.rest) > 0 }

func (r *fields) fail() { r.rest, r.bad = nil, true }

func (r *fields) number() uint64 {
	v, n := binary.Uvarint(r.rest)
	if n <= 0 {
		r.fail()
		return 0
	}
	r.rest = r.rest[n:]
	return v
}

func (r *fields) take(n uint64) []byte {
	if n > uint64(len(r.rest)) {
		r.fail()
		return nil
	}
	b := r.rest[:n:n]
	r.rest = r.rest[n:]
	return b
}

func (r *fields) string() []byte { return r.take(r.number()) }

// word reads 8 bytes, little endian.
func (r *fields) word() uint64 {
	if b := r.take(8); b != nil {
		return binary.LittleEndian.Uint64(b)
	}
	return 0
}

// db reads the number of a database.
func (r *fields) db() uint8 {
	db := r.number()
	if db > math.MaxUint8 || !replica.IsDatabase(uint8(db)) {
		r.fail()
		return 0
	}
	return uint8(db)
}

// partitions reads the rest as partitions of a view.
func (r *fields) partitions(v *view) (ps []ring.Partition) {
	for r.more() {
		p := r.number()
		if r.bad || p >= uint64(v.ring.Q) {
			r.fail()
			return nil
		}
		ps = append(ps, ring.Partition(p))
	}
	return ps
}

func (r *fields) entry() (flags wire.Flags, key replica.Key, object []byte) {
	flags, key.DB, key.Name = wire.Flags(r.number()), r.db(), r.string()
	key.Token = ring.TokenOf(key.DB, key.Name)
	return flags, key, r.string()
}

func (r *fields) step(ops map[string]*op.Op) *op.Step {
	s := &op.Step{Op: ops[string(r.string())], DB: r.db(), Proto: uint8(r.number()), Key: r.string()}
	for n := r.number(); n > 0 && !r.bad; n-- {
		s.Args = append(s.Args, r.string())
	}
	if s.Op == nil || s.DB == replica.Journals {
		r.fail()
	}
	return s
}
