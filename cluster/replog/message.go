package replog

import (
	"encoding/binary"
	"errors"
	"math"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/raft"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// A raft.Message has one layout for all its types. Numbers are uvarints, and a position is its term and its index.
//
//	message      type (1) ‖ flags (1) ‖ standing (1) ‖ term ‖ prev ‖ last ‖ commit ‖ stored ‖ everywhere ‖ whole
//	             ‖ round ‖ attempt ‖ horizon ‖ terms ‖ memberships ‖ entries ‖ the data of all entries
//	terms        count ‖ a position for each
//	memberships  count ‖ (index ‖ epoch ‖ partitions ‖ count ‖ an id of 8 bytes, big endian, for each member) for each
//	entries      count ‖ (term ‖ length of the data) for each; their indexes follow that of prev
//
// For example, the leader of term 2 sends entry 8:
//
//	01 00 00           MsgAppend, no flags, no standing
//	02                 term 2
//	02 07 02 08 02 06  prev 2.7, last 2.8, commit 2.6
//	07 05 00           stored 7, everywhere 5, whole 0
//	03 00 00           round 3, attempt 0, no horizon
//	00 00              no terms, no memberships
//	01 02 04           one entry, of term 2 and 4 bytes
//	01 .. .. ..        its data (entry.go)
const (
	flagWantsReply = 1 << iota
	flagJump
	flagSalvaged
)

var errMessage = errors.New("a message of the replicated log is malformed")

// appendHead appends all of a message but the data of its entries.
func appendHead(dst []byte, m *raft.Message) []byte {
	dst = append(dst, byte(m.Type), bit(m.WantsReply, flagWantsReply)|bit(m.IsJump, flagJump)|bit(m.IsSalvaged, flagSalvaged), byte(m.Standing))
	dst = appendNumbers(dst, uint64(m.Term))
	dst = appendPosition(appendPosition(appendPosition(dst, m.Prev), m.Last), m.Commit)
	dst = appendNumbers(dst, uint64(m.Stored), uint64(m.Everywhere), uint64(m.Whole), m.Round, uint64(m.Attempt), uint64(m.Horizon))
	dst = appendNumbers(appendMemberships(appendTerms(dst, m.Terms), m.Memberships), uint64(len(m.Entries)))
	for i := range m.Entries {
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, uint64(m.Entries[i].Term)), uint64(len(m.Entries[i].Data)))
	}
	return dst
}

// decode sets m to a message, apart from From and To. It reuses the array of m.Entries, whose data aliases b.
func decode(m *raft.Message, b []byte) error {
	in := codec.NewReader(b)
	entries := m.Entries[:0]
	*m = raft.Message{Type: raft.MessageType(in.Byte())}
	flags := in.Byte()
	m.WantsReply, m.IsJump, m.IsSalvaged = flags&flagWantsReply != 0, flags&flagJump != 0, flags&flagSalvaged != 0
	m.Standing, m.Term = readStanding(&in), readTerm(&in)
	m.Prev, m.Last, m.Commit = readPosition(&in), readPosition(&in), readPosition(&in)
	m.Stored, m.Everywhere, m.Whole = raft.Index(in.Uvarint()), raft.Index(in.Uvarint()), raft.Index(in.Uvarint())
	m.Round, m.Attempt, m.Horizon = in.Uvarint(), readUint32(&in), hlc.Timestamp(in.Uvarint())
	m.Terms, m.Memberships = readTerms(&in), readMemberships(&in)

	count := readCount(&in)
	list := in
	for range 2 * count {
		in.Uvarint()
	}
	for i := 0; i < count && !in.Failed(); i++ {
		e := raft.Entry{Position: raft.Position{Term: readTerm(&list), Index: m.Prev.Index + raft.Index(i) + 1}}
		e.Data = in.Take(list.Uvarint())
		if _, err := parseEntry(&e, e.Data); err != nil && !isReference(e.Data) {
			in.Fail()
		}
		entries = append(entries, e)
	}
	isKnown := raft.MsgAppend <= m.Type && m.Type <= raft.MsgLeaveReply && flags <= flagWantsReply|flagJump|flagSalvaged
	if m.Entries = entries; !isKnown || in.Failed() || list.Failed() || in.More() {
		return errMessage
	}
	return nil
}

func bit(isSet bool, value byte) byte {
	if isSet {
		return value
	}
	return 0
}

func appendNumbers(dst []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		dst = binary.AppendUvarint(dst, n)
	}
	return dst
}

func appendPosition(dst []byte, p raft.Position) []byte {
	return appendNumbers(dst, uint64(p.Term), uint64(p.Index))
}

func appendTerms(dst []byte, terms raft.Terms) []byte {
	dst = appendNumbers(dst, uint64(len(terms)))
	for _, start := range terms {
		dst = appendPosition(dst, start)
	}
	return dst
}

func appendMemberships(dst []byte, all raft.Memberships) []byte {
	dst = appendNumbers(dst, uint64(len(all)))
	for _, m := range all {
		dst = appendNumbers(dst, uint64(m.Index), uint64(m.Epoch), uint64(m.Partitions), uint64(len(m.Members)))
		for _, id := range m.Members {
			dst = binary.BigEndian.AppendUint64(dst, uint64(id))
		}
	}
	return dst
}

// readAtMost reads a number, and fails if it exceeds a bound.
func readAtMost(in *codec.Reader, most uint64) uint64 {
	n := in.Uvarint()
	if n > most {
		in.Fail()
		return 0
	}
	return n
}

// readCount reads the length of a list, whose items have at least two bytes.
func readCount(in *codec.Reader) int { return int(readAtMost(in, uint64(len(in.Rest())/2))) }

func readUint32(in *codec.Reader) uint32 { return uint32(readAtMost(in, math.MaxUint32)) }

func readTerm(in *codec.Reader) vclock.Term { return vclock.Term(readUint32(in)) }

func readStanding(in *codec.Reader) raft.Standing {
	return raft.Standing(readAtMost(in, uint64(raft.Votes)))
}

func readPosition(in *codec.Reader) raft.Position {
	return raft.Position{Term: readTerm(in), Index: raft.Index(readAtMost(in, math.MaxInt64))}
}

func readTerms(in *codec.Reader) (terms raft.Terms) {
	for range readCount(in) {
		terms = append(terms, readPosition(in))
	}
	return terms
}

func readMemberships(in *codec.Reader) (all raft.Memberships) {
	for range readCount(in) {
		m := raft.Membership{Index: raft.Index(in.Uvarint()), Epoch: ring.Epoch(in.Uvarint()), Partitions: int(readAtMost(in, ring.Slots))}
		for range readCount(in) {
			m.Members = append(m.Members, ring.NodeID(in.Uint64()))
		}
		all = append(all, m)
	}
	return all
}

// mayHaveEntries reports whether an encoded message has one of the types that carry entries.
func mayHaveEntries(b []byte) bool {
	return len(b) > 0 && (raft.MessageType(b[0]) == raft.MsgAppend || raft.MessageType(b[0]) == raft.MsgFetchReply)
}
