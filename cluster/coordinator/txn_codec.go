package coordinator

import (
	"encoding/binary"
	"math"

	"kvstore/cluster/internal/codec"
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

// readDB reads the number of a database.
func readDB(r *codec.Reader) uint8 {
	db := r.Uvarint()
	if db > math.MaxUint8 || !replica.IsDatabase(uint8(db)) {
		r.Fail()
		return 0
	}
	return uint8(db)
}

// readPartitions reads the rest as partitions of a view.
func readPartitions(r *codec.Reader, v *view) (ps []ring.Partition) {
	for r.More() {
		p := r.Uvarint()
		if r.Failed() || p >= uint64(v.Ring.Q) {
			r.Fail()
			return nil
		}
		ps = append(ps, ring.Partition(p))
	}
	return ps
}

func readEntry(r *codec.Reader) (flags wire.Flags, key replica.Key, object []byte) {
	flags, key.DB, key.Name = wire.Flags(r.Uvarint()), readDB(r), r.Bytes()
	key.Token = ring.TokenOf(key.DB, key.Name)
	return flags, key, r.Bytes()
}

func readStep(r *codec.Reader, ops map[string]*op.Op) *op.Step {
	s := &op.Step{Op: ops[string(r.Bytes())], DB: readDB(r), Proto: uint8(r.Uvarint()), Key: r.Bytes()}
	for n := r.Uvarint(); n > 0 && !r.Failed(); n-- {
		s.Args = append(s.Args, r.Bytes())
	}
	if s.Op == nil || s.DB == replica.Journals {
		r.Fail()
	}
	return s
}
