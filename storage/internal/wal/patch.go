package wal

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"math/bits"
)

// The value of OpPatch makes a key's new value from its base: the result of the key's previous operation in
// the same log, if that is a patch too. The first patch of a key has no base, and copies nothing.
//
//	patch    checksum 4 | literal | (copy | literal)...
//	literal  length | bytes
//	copy     length | offset in the base minus the offset in the result, signed
//
// Numbers are varints. The checksum is the CRC-32C of the result.
const checksumSize = 4

// MaxPatched bounds the result of a patch.
const MaxPatched = 16 << 10

// ErrPatch means that a patch does not give the value that it was made for.
var ErrPatch = errors.New("the patch does not fit the previous value of its key")

// word is the least number of bytes that a patch copies.
const word = 8

// PatchChecksum is the part of a patch that does not depend on its base.
func PatchChecksum(value []byte) uint32 { return crc32.Checksum(value, castagnoli()) }

// AppendPatch appends a patch that makes value from base, which may be nil. It copies bytes that have the same
// distance from the start or from the end in both, or the same shift as the copy before.
func AppendPatch(dst, base, value []byte) []byte {
	return AppendCheckedPatch(dst, base, value, PatchChecksum(value))
}

// AppendCheckedPatch is AppendPatch for a value whose PatchChecksum is known.
func AppendCheckedPatch(dst, base, value []byte, checksum uint32) []byte {
	le := binary.LittleEndian
	dst = le.AppendUint32(dst, checksum)
	literal, shift := 0, 0
	has := func(at int, w uint64) bool { return at >= 0 && at+word <= len(base) && le.Uint64(base[at:]) == w }
	for at := 0; at+word <= len(value) && len(base) > 0; {
		switch w := le.Uint64(value[at:]); {
		case has(at+shift, w):
		case has(at+len(base)-len(value), w):
			shift = len(base) - len(value)
		case has(at, w):
			shift = 0
		default:
			at += word / 2
			continue
		}
		end := at + commonPrefix(base[at+shift:], value[at:])
		for at > literal && at+shift > 0 && base[at+shift-1] == value[at-1] {
			at--
		}
		dst = append(binary.AppendUvarint(dst, uint64(at-literal)), value[literal:at]...)
		dst = binary.AppendVarint(binary.AppendUvarint(dst, uint64(end-at)), int64(shift))
		at, literal = end, end
	}
	return append(binary.AppendUvarint(dst, uint64(len(value)-literal)), value[literal:]...)
}

// commonPrefix returns the number of equal bytes at the start of a and b.
func commonPrefix(a, b []byte) (n int) {
	const block = 32 // the compiler compares so many bytes without a call
	most := min(len(a), len(b))
	for n+block <= most && [block]byte(a[n:]) == [block]byte(b[n:]) {
		n += block
	}
	for ; n+word <= most; n += word {
		if diff := binary.LittleEndian.Uint64(a[n:]) ^ binary.LittleEndian.Uint64(b[n:]); diff != 0 {
			return n + bits.TrailingZeros64(diff)/8
		}
	}
	for n < most && a[n] == b[n] {
		n++
	}
	return n
}

// ApplyPatch returns the result of a patch in the memory of buf. It accepts any input.
func ApplyPatch(buf, base, patch []byte) ([]byte, error) {
	if len(patch) < checksumSize {
		return nil, ErrPatch
	}
	value, rest := buf[:0], patch[checksumSize:]
	for len(value) <= MaxPatched {
		length, n := binary.Uvarint(rest)
		if n <= 0 || length > uint64(len(rest)-n) {
			break
		}
		if value, rest = append(value, rest[n:n+int(length)]...), rest[n+int(length):]; len(rest) == 0 {
			if crc32.Checksum(value, castagnoli()) != binary.LittleEndian.Uint32(patch) {
				break
			}
			return value, nil
		}
		if length, n = binary.Uvarint(rest); n <= 0 {
			break
		}
		shift, m := binary.Varint(rest[n:])
		from := uint64(int64(len(value)) + shift)
		if m <= 0 || from > uint64(len(base)) || length > uint64(len(base))-from {
			break
		}
		value, rest = append(value, base[from:from+length]...), rest[n+m:]
	}
	return nil, ErrPatch
}

// Bases has the bases of the patches of one log, for a reader without a memtable.
type Bases map[string][]byte

// Apply returns the result of a patch, and notes it as the next base. Other operations only end a base.
func (b Bases) Apply(op Op) (value []byte, err error) {
	if op.IsPatch() {
		value, err = ApplyPatch(nil, b[string(op.Key)], op.Value)
	}
	if value != nil {
		b[string(op.Key)] = value
	} else if op.Kind != OpDeleteRange && op.Kind != OpTally && !op.IsOnStream() {
		delete(b, string(op.Key))
	}
	return value, err
}
