package wire

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"unsafe"

	"kvstore/storage/pieces"
	"kvstore/storage/prefetch"
)

const (
	// PacketHeader is the length of the header before the messages of a packet.
	PacketHeader = 8
	// PacketTarget is the size at which a packet is closed. It is large enough that header and
	// checksum cost little, and small enough that the receiver processes one packet while the next
	// is in transit.
	PacketTarget = 256 << 10
	// MaxInOrder bounds a message with the flag InOrder. Connections keep buffers of that size.
	MaxInOrder = 768 << 10
	// MaxMessage bounds one message: the largest value of Redis, 512 MiB, and room for a key and
	// contexts.
	MaxMessage = 513 << 20
	// DefaultPacketLimit is the default limit of a packet with several messages.
	DefaultPacketLimit = 64 << 20
)

var (
	// ErrDamaged is wrapped by errors about packets that fail verification.
	ErrDamaged = errors.New("damaged packet")
	// ErrTooLong is wrapped by errors about packets and messages over their limit.
	ErrTooLong = errors.New("packet over the limit")
)

// castagnoli is the table of a polynomial for which processors have an instruction. It is never
// modified.
var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// IsLarge reports whether the messages of a packet are a single one that later ones may overtake.
func IsLarge(messages []byte) bool {
	if len(messages) <= PacketTarget {
		return false
	}
	head := Message{Kind: Kind(messages[0] & kindMask), Flags: Flags(messages[1])}
	return !head.IsInOrder()
}

// Builder collects messages into packets. The zero Builder is ready for use.
type Builder struct {
	buf []byte
	// open is the start in buf of the packet under construction. Everything before it is sealed.
	open  int
	count int
}

// Add appends a message. It follows the rules of Append.
func (b *Builder) Add(m *Message) {
	b.AddBound(m, Bound(m))
}

// AddBound is Add for a caller that has computed Bound(m) already.
func (b *Builder) AddBound(m *Message, bound int) {
	b.makeRoom(bound)
	b.buf = Append(b.buf, m)
	b.prefetchNext()
}

// AddEncoded is Add for the result of Append.
func (b *Builder) AddEncoded(message []byte) {
	b.makeRoom(len(message))
	b.buf = pieces.Append(b.buf, message)
}

// makeRoom counts a message, and begins a packet for it if necessary.
func (b *Builder) makeRoom(bound int) {
	if size := len(b.buf) - b.open; size > PacketHeader && size+bound > PacketTarget {
		b.seal()
	}
	if len(b.buf) == b.open {
		b.buf = append(b.buf, 0, 0, 0, 0, 0, 0, 0, 0)
	}
	b.count++
}

// prefetchNext prefetches the memory for the next message. The buffer is large, and another core
// has read it since it was last written. Without the prefetch the next Add would wait for memory,
// mostly under a lock.
func (b *Builder) prefetchNext() {
	end := len(b.buf)
	for n := range nextLines {
		prefetch.LineAt(unsafe.Pointer(unsafe.SliceData(b.buf)), end+64*(n+1))
	}
}

// nextLines is the number of cache lines of a typical message.
const nextLines = 4

// seal closes the open packet.
func (b *Builder) seal() {
	messages := b.buf[b.open+PacketHeader:]
	binary.LittleEndian.PutUint32(b.buf[b.open:], uint32(len(messages)))
	binary.LittleEndian.PutUint32(b.buf[b.open+4:], pieces.Update(0, castagnoli, messages))
	b.open = len(b.buf)
}

// Len returns the number of collected bytes.
func (b *Builder) Len() int { return len(b.buf) }

// Count returns the number of collected messages.
func (b *Builder) Count() int { return b.count }

// Seal closes the last packet and returns all bytes to send. They are valid until the next Add or
// Reset.
func (b *Builder) Seal() []byte {
	if len(b.buf) > b.open {
		b.seal()
	}
	return b.buf
}

// Reset empties the builder, and releases a buffer larger than keep.
func (b *Builder) Reset(keep int) {
	b.open, b.count = 0, 0
	b.buf = b.buf[:0]
	if cap(b.buf) > keep {
		b.buf = nil
	}
}
