package wire

import (
	"encoding/binary"
	"fmt"
	"io"

	"kvstore/storage/pieces"
)

const (
	// readBufferMin is small, because a node has several connections with each other one, and most are nearly idle.
	readBufferMin = 2 << 10
	// readBufferKeep is the largest buffer that a reader keeps when it is empty. The buffer grows
	// towards this size while reads fill it, so that a busy connection costs fewer system calls.
	readBufferKeep = 1 << 20
)

// Reader finds packets in a stream.
//
//	for {
//		if err := r.Fill(); err != nil { ... }
//		for {
//			messages, err := r.Next()
//			if err != nil { ... }
//			if messages == nil { break }
//			...
//		}
//	}
//
// A caller that reads the stream itself calls Lend(b) in place of Fill, and Keep after Next has
// returned nil.
type Reader struct {
	src io.Reader
	// limit bounds packets of several messages, largest bounds those of one.
	limit, largest int64
	buf            []byte // buf[at:] has arrived and is not handed out yet
	at             int
	full           bool // the last read filled the buffer
	lent           bool // buf belongs to the caller until Keep
	spare          []byte
	plain          []byte // memory for the messages of a compressed packet
	isUnpacked     bool   // the last packet was compressed
}

// NewReader returns a reader of src. A packet of more than limit bytes must hold exactly one
// message, and no packet may exceed largest bytes.
func NewReader(src io.Reader, limit, largest int) *Reader {
	r := &Reader{src: src}
	r.SetLimits(limit, largest)
	return r
}

// SetLimits changes the limits of later packets.
func (r *Reader) SetLimits(limit, largest int) {
	r.limit, r.largest = int64(limit), int64(max(limit, largest))
}

// Fill reads once from the source. It invalidates the results of earlier calls of Next. At the end
// of the stream it returns io.EOF between packets, and io.ErrUnexpectedEOF within one.
func (r *Reader) Fill() error {
	r.makeRoom()
	n, err := r.src.Read(r.buf[len(r.buf):cap(r.buf)])
	r.buf = r.buf[:len(r.buf)+n]
	r.full = len(r.buf) == cap(r.buf)
	if n > 0 {
		return nil
	}
	if err == io.EOF && len(r.buf) > r.at {
		return io.ErrUnexpectedEOF
	}
	return err
}

// Lend passes the next bytes of the stream, which the caller must not modify until Keep. It
// invalidates the results of earlier calls of Next.
func (r *Reader) Lend(b []byte) {
	if r.at == len(r.buf) {
		r.spare, r.buf, r.at, r.lent = r.buf[:0], b, 0, true
		return
	}
	if r.at > 0 && r.at >= len(r.buf)/2 {
		r.buf, r.at = r.buf[:copy(r.buf, r.buf[r.at:])], 0
	}
	r.buf = append(pieces.Grow(r.buf, r.growth(len(b))), b...)
}

// growth returns by how much to grow the buffer when n bytes have arrived. It adds what the current
// packet lacks, but at most three times the bytes that are present.
func (r *Reader) growth(n int) int {
	have := len(r.buf) - r.at + n
	if have < PacketHeader || len(r.buf)-r.at < PacketHeader || cap(r.buf)-len(r.buf) >= n {
		return n
	}
	size := int64(binary.LittleEndian.Uint32(r.buf[r.at:])&^compressed) + PacketHeader
	return n + int(max(0, min(size-int64(have), 3*int64(have))))
}

// Partial returns the number of bytes of an incomplete packet that have arrived.
func (r *Reader) Partial() int { return len(r.buf) - r.at }

// Own lets the caller keep the messages that Next returned last.
func (r *Reader) Own(messages []byte) []byte {
	if r.isUnpacked {
		r.plain = nil
		return messages
	}
	if r.lent {
		return pieces.Clone(messages)
	}
	r.buf, r.at = pieces.Clone(r.buf[r.at:]), 0
	return messages
}

// Keep ends a loan. It copies the bytes that Next has not returned.
func (r *Reader) Keep() {
	if r.lent {
		r.buf, r.at, r.spare, r.lent = append(r.spare, r.buf[r.at:]...), 0, nil, false
	}
	if r.at == len(r.buf) && cap(r.buf) > readBufferKeep {
		r.buf, r.at = nil, 0
	}
}

// makeRoom makes room at the end of buf: it moves the remaining bytes to the front, and doubles the
// buffer if that does not suffice. So the buffer is never more than twice the size of the received
// data.
func (r *Reader) makeRoom() {
	left := len(r.buf) - r.at
	size := cap(r.buf)
	switch {
	case left == 0 && size > readBufferKeep:
		size = readBufferMin
	case left > size/2 || r.full && size < readBufferKeep:
		size = max(2*size, readBufferMin)
	case size == 0:
		size = readBufferMin
	}
	switch {
	case size != cap(r.buf) && len(r.buf) == cap(r.buf), size < cap(r.buf):
		moved := make([]byte, left, size)
		pieces.Copy(moved, r.buf[r.at:])
		r.buf, r.at = moved, 0
	case r.at > 0 && left <= cap(r.buf)/2:
		r.buf, r.at = r.buf[:copy(r.buf, r.buf[r.at:])], 0
	}
}

// Next returns the verified messages of the next packet, or nil if the packet is incomplete. They
// are valid until the next call of Next or Fill. Errors wrap ErrDamaged or ErrTooLong.
func (r *Reader) Next() (messages []byte, err error) {
	rest := r.buf[r.at:]
	if len(rest) < PacketHeader {
		return nil, nil
	}
	length := binary.LittleEndian.Uint32(rest)
	size := int64(length &^ compressed)
	if size == 0 {
		return nil, fmt.Errorf("%w: it holds nothing", ErrDamaged)
	}
	if size > r.largest {
		return nil, fmt.Errorf("%w: %d bytes, at most %d are taken", ErrTooLong, size, r.largest)
	}
	if int64(len(rest)-PacketHeader) < size {
		return nil, nil
	}
	messages = rest[PacketHeader : PacketHeader+size : PacketHeader+size]
	if pieces.Update(0, castagnoli, messages) != binary.LittleEndian.Uint32(rest[4:]) {
		return nil, fmt.Errorf("%w: its checksum does not match", ErrDamaged)
	}
	if r.isUnpacked = length&compressed != 0; r.isUnpacked {
		if messages, err = r.decompress(messages); err != nil {
			return nil, err
		}
	}
	if int64(len(messages)) > r.limit {
		var m Message
		if n, err := m.Decode(messages); err != nil || n != len(messages) {
			return nil, fmt.Errorf("%w: %d bytes that are not one message", ErrTooLong, len(messages))
		}
	}
	r.at += PacketHeader + int(size)
	return messages, nil
}
