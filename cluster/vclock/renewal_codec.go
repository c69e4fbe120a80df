package vclock

import (
	"encoding/binary"

	"kvstore/cluster/vclock/hlc"
)

// A renewal has kindRenewed in its tag. These fields stand in place of its deadline and notes, and count from the
// millisecond of its dot. So origin and deadline together mostly fit the 8 bytes of a plain deadline. Fields without a
// size are unsigned varints.
//
//	age << 3 and flags | [TTL] | [counter of the origin's time] | [rare flags 1 | [node of the origin 8] | [notes]]
//
// EXPIRE k 3600, two seconds after SET k v, in 22 bytes:
//
//	1e | 00000000000000a1 | 018bcfe56fd00000 | 817d | 901c | 76
//	form 1, renewed, deadline; node a1; 1700000002000.0; 2000 ms, in seconds; 3600; "v"
const (
	kindRenewed = 6

	inSecondsBit = 1 // the TTL is in seconds, not in milliseconds
	counterBit   = 2
	rareBit      = 4
	ageShift     = 3

	otherNodeBit = 1
	outdatedBit  = 2
	notedBit     = 4
)

func bitIf(isSet bool, bit uint64) uint64 {
	if isSet {
		return bit
	}
	return 0
}

// renewalFlags returns the flags of the first field, and the rare ones.
func (s *Sibling) renewalFlags() (flags, rare uint64) {
	rare = bitIf(s.Origin.Node != s.Node, otherNodeBit) | bitIf(s.Outdated, outdatedBit) | bitIf(s.Notes != Notes{Origin: s.Origin}, notedBit)
	ttl := s.Deadline - s.Time.Millis()
	return bitIf(ttl > 0 && ttl%1000 == 0, inSecondsBit) | bitIf(s.Origin.Time.Logic() != 0, counterBit) | bitIf(rare != 0, rareBit), rare
}

// ttlField returns the TTL as it is stored. A negative one wraps around.
func (s *Sibling) ttlField(flags uint64) uint64 {
	ttl := uint64(s.Deadline - s.Time.Millis())
	if flags&inSecondsBit != 0 {
		return ttl / 1000
	}
	return ttl
}

func (s *Sibling) appendRenewal(dst []byte) []byte {
	flags, rare := s.renewalFlags()
	dst = binary.AppendUvarint(dst, uint64(s.Time.Millis()-s.Origin.Time.Millis())<<ageShift|flags)
	if s.Deadline != 0 {
		dst = binary.AppendUvarint(dst, s.ttlField(flags))
	}
	if flags&counterBit != 0 {
		dst = binary.AppendUvarint(dst, uint64(s.Origin.Time.Logic()))
	}
	if rare == 0 {
		return dst
	}
	if dst = append(dst, byte(rare)); rare&otherNodeBit != 0 {
		dst = binary.BigEndian.AppendUint64(dst, uint64(s.Origin.Node))
	}
	if rare&notedBit != 0 {
		dst = s.appendNotes(dst)
	}
	return dst
}

// decodeRenewal reads the output of appendRenewal into a sibling that has its dot.
func (s *Sibling) decodeRenewal(b []byte, hasDeadline bool) (rest []byte, err error) {
	f := fields{rest: b}
	first := f.uvarint()
	age, flags := int64(first>>ageShift), first&(1<<ageShift-1)
	var ttl, counter, rare uint64
	if hasDeadline {
		ttl = f.uvarint()
		s.Deadline = s.Time.Millis() + int64(ttl*max(bitIf(flags&inSecondsBit != 0, 1000), 1))
	}
	if flags&counterBit != 0 {
		counter = f.uvarint()
	}
	if flags&rareBit != 0 {
		rare = f.fixed(1)
	}
	origin := Dot{s.Node, hlc.FromMillis(s.Time.Millis()-age) + hlc.Timestamp(uint16(counter))}
	if rare&otherNodeBit != 0 {
		origin.Node = Incarnation(f.fixed(8))
	}
	if s.Kind = String; rare&notedBit != 0 && f.err == nil {
		f.rest, f.err = s.decodeNotes(f.rest)
	}
	s.Origin, s.Outdated = origin, rare&outdatedBit != 0
	switch ownFlags, ownRare := s.renewalFlags(); {
	case f.err != nil:
	case flags != ownFlags, rare != ownRare, s.Kind != String:
		f.fail("flags of a renewal")
	case origin.Time == 0, origin.Time >= s.Time, age > s.Time.Millis(), counter != uint64(origin.Time.Logic()):
		f.fail("origin")
	case hasDeadline && (s.Deadline <= 0 || ttl != s.ttlField(flags)):
		f.fail("deadline")
	}
	return f.rest, f.err
}
