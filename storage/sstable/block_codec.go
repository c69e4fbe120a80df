package sstable

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"sync"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"

	"kvstore/storage/pieces"
)

// The compression types, as stored in the trailer of a block.
const (
	compressNone byte = 0
	compressS2   byte = 1
	compressZstd byte = 2

	lastCompression = compressZstd
)

const (
	trailerSize = 9

	// maxBlock limits the memory that a damaged length field can make a reader allocate. It is
	// larger than the largest value with its key.
	maxBlock = 1 << 30

	// keepBuffer is the maximum size of a buffer that is kept for reuse, so that one huge value
	// does not occupy memory for long.
	keepBuffer = 1 << 20
)

func compressionOf(name string) (byte, error) {
	switch name {
	case "", "s2":
		return compressS2, nil
	case "zstd":
		return compressZstd, nil
	case "none":
		return compressNone, nil
	}
	return 0, fmt.Errorf("unknown compression %q: s2, zstd and none are known", name)
}

// blockSum returns the checksum of a block. It includes the offset, so that a block written to the
// wrong place is detected.
func blockSum(offset uint64, contentsAndHead []byte) uint32 {
	return pieces.Update(uint32(offset)^uint32(offset>>32), castagnoli(), contentsAndHead)
}

// castagnoli returns the CRC-32C table. MakeTable returns the same table on every call.
func castagnoli() *crc32.Table { return crc32.MakeTable(crc32.Castagnoli) }

// encoder compresses blocks and appends their trailers.
type encoder struct {
	kind byte
	zstd *zstd.Encoder
	buf  []byte
	// misses counts consecutive data blocks that were barely compressible. toSkip is the number of
	// blocks to store uncompressed before the next attempt.
	misses, toSkip int
}

const (
	// maxMisses is the number of consecutive barely compressible data blocks after which the
	// encoder starts to skip blocks. Keys are ordered by a hash, so neighbouring blocks are usually
	// alike. But if each block holds a single value, a few incompressible ones can follow each
	// other by chance.
	maxMisses = 4
	// maxSkip limits the blocks skipped in a row, so that a table whose second half is compressible
	// still gets compressed.
	maxSkip = 32
)

func newEncoder(compression string) (*encoder, error) {
	kind, err := compressionOf(compression)
	if err != nil {
		return nil, err
	}
	e := &encoder{kind: kind}
	if kind == compressZstd {
		e.zstd, err = zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithLowerEncoderMem(true))
		if err != nil {
			return nil, fmt.Errorf("make a zstd encoder: %w", err)
		}
	}
	return e, nil
}

// seal turns the contents at dst[start:] into a block for the given file offset, in place. It
// stores barely compressible contents uncompressed.
func (e *encoder) seal(dst []byte, start int, offset uint64) []byte {
	raw := dst[start:]
	length, kind := len(raw), compressNone
	if e.kind != compressNone {
		if out := e.compress(raw); len(out) <= length-length/8 {
			dst, kind = pieces.Append(dst[:start], out), e.kind
		}
	}
	dst = append(dst, kind)
	dst = binary.LittleEndian.AppendUint32(dst, uint32(length))
	return binary.LittleEndian.AppendUint32(dst, blockSum(offset, dst[start:]))
}

// sealData is seal for data blocks. While they are not compressible, it stores most of them without
// an attempt.
func (e *encoder) sealData(dst []byte, start int, offset uint64) []byte {
	kind := e.kind
	if e.toSkip > 0 {
		e.toSkip--
		e.kind = compressNone
	}
	tried, length := e.kind != compressNone, len(dst)-start
	dst = e.seal(dst, start, offset)
	e.kind = kind
	if tried {
		if len(dst)-start < length+trailerSize {
			e.misses = 0
		} else if e.misses++; e.misses >= maxMisses {
			e.toSkip = min(maxSkip, 1<<min(e.misses-maxMisses, 16))
		}
	}
	return dst
}

// compress returns the compressed form of raw, valid until the next call.
func (e *encoder) compress(raw []byte) []byte {
	out := e.buf[:0]
	if e.kind == compressZstd {
		out = e.zstd.EncodeAll(raw, out)
	} else {
		if need := s2.MaxEncodedLen(len(raw)); cap(out) < need {
			out = make([]byte, 0, need)
		}
		//lint:ignore SA1019 The format of tables has S2, and earlier releases read no other.
		out = s2.Encode(out[:cap(out)], raw)
	}
	if e.buf = out[:0]; cap(out) > keepBuffer {
		e.buf = nil
	}
	return out
}

// unseal verifies a block and returns its stored contents, its compression type and its
// uncompressed length.
func unseal(offset uint64, sealed []byte) (stored []byte, kind byte, length int, err error) {
	n := len(sealed) - trailerSize
	if n < 0 {
		return nil, 0, 0, errors.New("a block shorter than its trailer")
	}
	if binary.LittleEndian.Uint32(sealed[n+5:]) != blockSum(offset, sealed[:n+5]) {
		return nil, 0, 0, errors.New("the checksum does not match")
	}
	kind, length = sealed[n], int(binary.LittleEndian.Uint32(sealed[n+1:]))
	if length > maxBlock || kind == compressNone && length != n {
		return nil, 0, 0, fmt.Errorf("impossible length %d", length)
	}
	return sealed[:n], kind, length, nil
}

// Decoder decompresses blocks for all readers that share it. The zero Decoder is ready for use. It
// allocates the zstd decoder for the first zstd block.
type Decoder struct {
	once sync.Once
	zstd *zstd.Decoder
	err  error

	transients sync.Pool // of *transient
	scratch    sync.Pool // of *[]byte, for blocks as stored in the file
}

// Close frees the decoder's memory. No reader may use the decoder afterwards.
func (d *Decoder) Close() {
	d.once.Do(func() { d.err = errors.New("the decoder is closed") })
	if d.zstd != nil {
		d.zstd.Close()
	}
}

// decode decompresses stored into dst, which has the length of the contents.
func (d *Decoder) decode(dst, stored []byte, kind byte) error {
	switch kind {
	case compressNone:
		pieces.Copy(dst, stored)
		return nil
	case compressS2:
		if n, err := s2.DecodedLen(stored); err != nil || n != len(dst) {
			return errors.New("the compressed length does not match")
		}
		if _, err := s2.Decode(dst, stored); err != nil {
			return fmt.Errorf("s2: %w", err)
		}
		return nil
	case compressZstd:
		return d.decodeZstd(dst, stored)
	}
	return fmt.Errorf("compression %d is unknown", kind)
}

func (d *Decoder) decodeZstd(dst, stored []byte) error {
	d.once.Do(func() {
		d.zstd, d.err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(0), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxMemory(maxBlock))
	})
	if d.err != nil {
		return fmt.Errorf("make a zstd decoder: %w", d.err)
	}
	out, err := d.zstd.DecodeAll(stored, dst[:0:len(dst)])
	if err != nil {
		return fmt.Errorf("zstd: %w", err)
	}
	if len(out) != len(dst) {
		return errors.New("the compressed length does not match")
	}
	if len(out) > 0 && &out[0] != &dst[0] {
		pieces.Copy(dst, out)
	}
	return nil
}
