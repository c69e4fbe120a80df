// Package wire defines the protocol between nodes: one union type, Message, its codec, and the
// checksummed packets that carry messages.
//
// # Messages
//
// A message is one request, reply or effect. Every kind begins with the same head. Then follow only
// the fields named at the constant of the kind, in the order of its comment:
//
//	head    kind (1) ‖ flags (1) ‖ id (uvarint) ‖ now (8)
//
//	id, epoch, origin        uvarint
//	now, token, digest       8 bytes, little endian: uniformly distributed or large, a varint would be longer
//	timeout                  uvarint, microseconds rounded up; 0: no deadline
//	r, w                     zigzag varint
//	db, mode, proto, method  1 byte each
//	status                   1 byte
//	key, object, op, body    uvarint length ‖ bytes
//	args                     uvarint count ‖ (uvarint length ‖ bytes) each
//
// A message whose kind has the highest bit set has a further field, lineage, in the form of a body. The next bit
// adds the field proofs behind that, in the same form.
//
// For example, a Replicate of a 3-byte key:
//
//	05                       Replicate
//	00                       no flags
//	ac 02                    id 300
//	00 00 2a 9c 41 8f 01 00  now
//	07                       epoch 7
//	c0 84 3d                 timeout 1 s
//	9c 10 33 d2 5b 07 aa 1f  token
//	00                       database 0
//	03 66 6f 6f              key "foo"
//	05 .. .. .. .. ..        object, 5 bytes
//	00                       origin: not the effect of a forwarded write
//	00                       body: none
//
// The slices of a decoded Message alias the input, and are valid as long as the input is. Neither
// Append nor Decode allocates, given a destination with room and a reused Message. Decode zeroes
// the fields that a kind does not carry, and Append ignores them.
//
// # Packets
//
//	packet  length of messages (4, little endian) ‖ CRC-32C of messages (4, little endian) ‖ messages back to back
//
// At the end of a turn, Builder seals all messages for a peer into one packet, so that a turn costs
// one checksum and one system call per peer. A packet that has grown past PacketTarget is closed
// early, so that the receiver can begin.
//
// The highest bit of the length may be set. The messages are then one block of s2, to which
// length and checksum refer. The limits apply to both forms.
//
// A packet longer than the reader's limit must hold exactly one message, and never exceeds
// MaxMessage: a large value is a packet of its own. Reader finds packets in a stream and verifies
// them. It grows its buffer only by the bytes that have arrived, whatever a length claims. After
// any damage the connection must be closed, because the start of the next packet is unknown.
//
// Values of type Message, Builder and Reader belong to one goroutine at a time. Kinds, statuses and
// layouts change only with the version of the protocol, which the handshake of package rpc
// compares.
package wire
