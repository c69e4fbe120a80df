package wire

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"math/rand/v2"
	"testing"
)

func packetOf(body []byte) []byte {
	var b Builder
	b.Add(&Message{Kind: Control, Body: body})
	return b.Seal()
}

// Compressed packets arrive like the others and among them, also when a handler keeps them.
func TestCompressedPackets(t *testing.T) {
	noise := make([]byte, 5000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	bodies := [][]byte{bytes.Repeat([]byte("a"), 4000), []byte("short"), noise, bytes.Repeat([]byte("b"), 3000), bytes.Repeat([]byte("c"), 2<<20)}
	var stream []byte
	for i, body := range bodies {
		plain, before := packetOf(body), len(stream)
		stream = AppendCompressed(stream, plain)
		if size, pays := len(stream)-before, i != 1 && i != 2; pays && size > len(plain)/10 || !pays && size != len(plain) {
			t.Errorf("packet %d of %d bytes is sent as %d", i, len(plain), size)
		}
	}
	r := NewReader(nil, DefaultPacketLimit, MaxMessage)
	r.Lend(stream)
	var kept [][]byte
	for range bodies {
		messages, err := r.Next()
		if err != nil {
			t.Fatal(err)
		}
		kept = append(kept, r.Own(messages))
	}
	for i, messages := range kept {
		var m Message
		if _, err := m.Decode(messages); err != nil || !bytes.Equal(m.Body, bodies[i]) {
			t.Errorf("packet %d has changed: %v", i, err)
		}
	}
}

func TestCompressedPacketsAreChecked(t *testing.T) {
	packet := AppendCompressed(nil, packetOf(make([]byte, 1<<20)))
	short := bytes.Clone(packet[:len(packet)-1])
	binary.LittleEndian.PutUint32(short, uint32(len(short)-PacketHeader)|compressed)
	binary.LittleEndian.PutUint32(short[4:], crc32.Checksum(short[PacketHeader:], castagnoli))
	for _, c := range []struct {
		packet []byte
		limit  int
		want   error
	}{{packet, 1 << 19, ErrTooLong}, {short, MaxMessage, ErrDamaged}} {
		r := NewReader(nil, c.limit, c.limit)
		r.Lend(c.packet)
		if _, err := r.Next(); !errors.Is(err, c.want) {
			t.Errorf("%v, want %v", err, c.want)
		}
	}
}
