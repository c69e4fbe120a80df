// Package hll reads and writes HyperLogLogs in the format of Redis. Such a string estimates the number
// of distinct elements from 16,384 registers:
//
//	"HYLL" ‖ encoding ‖ 3 unused bytes ‖ cached count, 8 bytes ‖ registers
//
// The dense encoding has 6 bits for each register, the lowest bit first. The sparse one has runs:
//
//	00nnnnnn            n+1 registers are 0
//	01nnnnnn nnnnnnnn   n+1 registers are 0
//	1vvvvvnn            n+1 registers are v+1
//
// This package never reads the cached count, and marks it as outdated in all that it writes.
//
// All functions are pure, and accept any input.
package hll

import (
	"bytes"
	"errors"
)

const (
	indexBits = 14
	registers = 1 << indexBits

	magic      = "HYLL"
	headerSize = 16
	denseSize  = headerSize + registers*6/8
	dense      = 0
	sparse     = 1
	outdated   = 0x80 // in the last byte of the header

	// maxSparse is the length beyond which Redis changes to the dense encoding by default.
	maxSparse = 3000
	// The longest runs, and the highest value of the sparse encoding.
	shortZeros, valueRun, maxSparseValue = 64, 4, 32
)

// The errors for strings that are no HyperLogLog.
var (
	ErrHeader  = errors.New("not a HyperLogLog")
	ErrCorrupt = errors.New("the runs of a HyperLogLog do not add up")
)

// Sketch is a decoded HyperLogLog. The zero Sketch is empty.
type Sketch struct {
	registers [registers]uint8
	dense     bool // one of its sources was; it then stays so, as in Redis
}

func isDense(value []byte) bool {
	return len(value) == denseSize && bytes.HasPrefix(value, []byte(magic)) && value[len(magic)] == dense
}

func isSparse(value []byte) bool {
	return len(value) >= headerSize && bytes.HasPrefix(value, []byte(magic)) && value[len(magic)] == sparse
}

// Merge adds the elements of an encoded HyperLogLog. After an error s is unchanged.
func (s *Sketch) Merge(value []byte) error {
	switch {
	case isDense(value):
		s.dense = true
		for i, b := 0, value[headerSize:]; len(b) >= 3; i, b = i+4, b[3:] {
			four, r := uint32(b[0])|uint32(b[1])<<8|uint32(b[2])<<16, s.registers[i:i+4]
			for j := range r {
				r[j] = max(r[j], uint8(four>>(6*j)&63))
			}
		}
	case !isSparse(value):
		return ErrHeader
	case !eachRun(value[headerSize:], func(int, int, uint8) {}):
		return ErrCorrupt
	default:
		eachRun(value[headerSize:], func(from, to int, v uint8) {
			for i := from; i < to; i++ {
				s.registers[i] = max(s.registers[i], v)
			}
		})
	}
	return nil
}

// eachRun calls fn for the runs that are not 0, and reports whether the runs have all registers and no more.
func eachRun(runs []byte, fn func(from, to int, v uint8)) bool {
	at := 0
	for ; len(runs) > 0 && at < registers; runs = runs[1:] {
		switch code := int(runs[0]); {
		case code >= 0x80:
			to := at + code&3 + 1
			fn(at, to, uint8(code>>2&31+1))
			at = to
		case code < 0x40:
			at += code + 1
		case len(runs) == 1:
			return false
		default:
			runs = runs[1:]
			at += (code&63)<<8 + int(runs[0]) + 1
		}
	}
	return at == registers && len(runs) == 0
}

// Append appends the encoding of s.
func (s *Sketch) Append(dst []byte) []byte {
	var header [headerSize]byte
	copy(header[:], magic)
	header[len(magic)], header[headerSize-1] = sparse, outdated
	if !s.dense {
		if out, fits := s.appendRuns(append(dst, header[:]...), len(dst)+maxSparse); fits {
			return out
		}
	}
	header[len(magic)] = dense
	dst = append(dst, header[:]...)
	for r := s.registers[:]; len(r) >= 4; r = r[4:] {
		dst = append(dst, r[0]|r[1]<<6, r[1]>>2|r[2]<<4, r[2]>>4|r[3]<<2)
	}
	return dst
}

// appendRuns appends the sparse encoding, unless it cannot hold a value or dst would exceed a limit.
func (s *Sketch) appendRuns(dst []byte, limit int) (_ []byte, fits bool) {
	for r := s.registers[:]; len(r) > 0; {
		v, n := r[0], 1
		longest := len(r)
		if v > 0 {
			longest = min(longest, valueRun)
		}
		for n < longest && r[n] == v {
			n++
		}
		switch r = r[n:]; {
		case v > 0:
			dst = append(dst, 0x80|(v-1)<<2|byte(n-1))
		case n <= shortZeros:
			dst = append(dst, byte(n-1))
		default:
			dst = append(dst, 0x40|byte((n-1)>>8), byte(n-1))
		}
		if v > maxSparseValue || len(dst) > limit {
			return nil, false
		}
	}
	return dst, true
}

// Add returns value with more elements, in the memory of buf. It returns nil if no register changes.
func Add(buf, value []byte, elements [][]byte) ([]byte, error) {
	if isDense(value) {
		return addDense(buf, value, elements), nil
	}
	var s Sketch
	if err := s.Merge(value); err != nil {
		return nil, err
	}
	changed := false
	for _, e := range elements {
		if i, v := place(e); v > s.registers[i] {
			s.registers[i], changed = v, true
		}
	}
	if !changed {
		return nil, nil
	}
	return s.Append(buf[:0]), nil
}

// addDense touches only the registers of the elements. Most additions to a large set change none.
func addDense(buf, value []byte, elements [][]byte) (changed []byte) {
	for _, e := range elements {
		i, v := place(e)
		at, shift := headerSize+i/4*3, i%4*6
		four := uint32(value[at]) | uint32(value[at+1])<<8 | uint32(value[at+2])<<16
		if v <= uint8(four>>shift&63) {
			continue
		}
		if changed == nil {
			changed = append(buf[:0], value...)
			changed[headerSize-1] |= outdated
			value = changed
		}
		four = four&^(63<<shift) | uint32(v)<<shift
		value[at], value[at+1], value[at+2] = byte(four), byte(four>>8), byte(four>>16)
	}
	return changed
}

// Looks reports whether a string has the header of a HyperLogLog.
func Looks(value []byte) bool { return isSparse(value) || isDense(value) }
