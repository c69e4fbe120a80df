package merkle

import (
	"encoding/binary"
	"errors"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
)

// A request begins with its operation, 1 byte. Requests that fetch or send records continue with
// the edition (4) of the receiver's copy, as reported in its state. They are refused if the edition
// has changed. Integers are big endian; bytes are a uvarint length and the bytes; a list extends to
// the end of the message. A horizon means that objects which are dead at it (replica.Dead) count as
// absent.
const (
	// opStates requests the states of partitions: for each its number (2), and the highest
	// collected horizon that the sender knows (8). The answer has for each: flags (1), sum (8),
	// clean horizon (8), collected horizon (8), highest known collected horizon (8), disturbances (4),
	// edition (4).
	opStates byte = 1
	// opSums requests sums of leaves: ranges of from (4), to (4), parts (2). The answer has for
	// each range as many sums (8) as parts.
	opSums byte = 2
	// opList requests a list of records: horizon (8), limit (4), from (bytes: an engine key), then
	// spans of from and to (8, 8). The answer: flags (1), next (bytes: the key to continue from,
	// empty at the end), then token (8) and sum (8) of each record.
	opList byte = 3
	// opSplit requests the sums of the equal parts of one span: horizon (8), from (8), to (8),
	// parts (2). The answer: a sum (8) each.
	opSplit byte = 4
	// opFetch requests records by token (8) and sum (8) each. If no record has the sum any more,
	// all records of the token are returned. The answer: number of processed entries (4), then
	// records: key (bytes), value (bytes).
	opFetch byte = 5
	// opPull requests all records of a span: horizon (8), from (bytes), to (8). The answer: next
	// (bytes), then records.
	opPull byte = 6
	// opPush sends records of one partition to be merged. The answer is empty.
	opPush byte = 7
	// opAgree reports that a round ended equal: for each partition its number (2), the edition of
	// the compared copy (4), the count of disturbances at the start of the round (4), and the horizon
	// (8; 0 for none) that may be collected once all replicas have agreed. The answer is empty.
	opAgree byte = 8
	// opCollect reports that all replicas have agreed: partition (2) and horizon (8) each.
	opCollect byte = 9
	// opHints asks for which partitions the node has hints, or is otherwise unsteady: numbers (2).
	// The answer: 1 or 0 (1) each.
	opHints byte = 10
	// opRebuild reports that the sums of leaves, from (4) to (4), must be wrong.
	opRebuild byte = 11
	// opRepair requests an immediate round of a partition (2). The answer is a Tally: keys,
	// differing, moved (8 each), complete (1), then the reason if it is not.
	opRepair byte = 12
	// opMark requests a round of a partition (2) soon.
	opMark byte = 13
	// opHanding asks to the replicas of which partitions the node is replaying hints: numbers (2).
	// The answer: 1 or 0 (1) each.
	opHanding byte = 14
	// opLost requests the spans of a partition (2) in which damage has cost the copy records. The
	// answer: spans of from and to (8, 8).
	opLost byte = 15
	// opForget asks the copy of a partition (2) to go on without records that all copies have lost.
	// The answer is that of opLost.
	opForget byte = 16
	// opKnown exchanges collected horizons: for each partition its number (2), and the highest one
	// that the sender knows (8). The answer: the highest one that this node knows (8) each.
	opKnown byte = 17
	// opElements carries a request of replica.Replica.ServeElements, after the edition.
	opElements byte = 18
	// opShed asks to collect tombstones now, and to abandon an absent member; see Keeper.Shed.
	opShed byte = 19
	// opWithout is opHints for a round without a member: its id (8), then partitions (2). The answer: the
	// lowest horizon that the node allows (8), then the highest one (8; 0 for none) of each partition.
	opWithout byte = 20
	// opAgreeWithout is opAgree after such a round. It settles nothing.
	opAgreeWithout byte = 21
	// opNearby asks a replica to exchange the records of a partition (2) with the others of its data centre.
	opNearby byte = 22
	// opCompared asks for complete rounds: partitions (2), each with the time in nanoseconds within which one has to
	// have begun (8). The answer: 1 if it has, else 0 (1) each.
	opCompared byte = 23
	// opApart is opWithout for several data centres: the number of absent members (2), their ids (8), then partitions.
	opApart byte = 26
	// opAgreeApart is opAgreeWithout after such a round. Each partition also has the time of partition.parted (8).
	opAgreeApart byte = 27
	// opDoubled precedes every request of a cluster whose partitions were doubled. It has how often that was (1),
	// and the epoch of the ring (8).
	opDoubled byte = 30
	// opUrgent precedes a request that brings a missing replica back, and follows opDoubled; see pace.Urgent.
	opUrgent byte = 31
	// opLogged precedes a request for records of a partition with a Log, and follows opUrgent: whether the request brings
	// records (1), the partition (2), and their stamp (8, 8). The answer begins with whether the logged records were left
	// to the log (1), and the stamp of its own records.
	opLogged byte = 32
	// opHorizon asks for Log.Agree: partition (2) and horizon (8). With an index (8) it asks for Log.AgreeApart. The answer is empty.
	opHorizon byte = 33
	// opApplied asks for Log.AwaitApplied: partition (2) and index (8). The answer is empty.
	opApplied byte = 34
	// opCovers asks for Log.AwaitCovering: partition (2), term (8) and index (8). The answer is empty.
	opCovers byte = 35
)

// Flags of a state.
const (
	flagInexact    byte = 1 << iota // its sums are not exact, or about to change considerably
	flagFilling                     // it is being filled, and may lack data
	flagNotReplica                  // the node is no replica
	flagDamaged                     // damage has cost it records, so neither its records nor its sums are reliable
	flagSound                       // it is being filled, and lacks only lost records: see state.sound
	flagParted                      // its last agreement was made without some replicas; see partition.parted
	flagJumped                      // its replicated log is fetching the keys that it has missed
	flagBegun                       // that log has begun
)

// flagHidden in the answer to opList: some records were skipped.
const flagHidden byte = 1

// errMalformed means that a message does not follow its layout.
var errMalformed = errors.New("malformed message of anti-entropy")

// pageBytes bounds the records of an answer, except for the last record, which may be large. A page
// fits one packet, and the sender pauses for its pace between two pages.
const pageBytes = 512 << 10

// reader reads the fields of a message.
type reader struct{ codec.Reader }

// token reads a token, or ring.TokenEnd.
func (r *reader) token() ring.Token {
	t := ring.Token(r.Uint64())
	if t > ring.TokenEnd {
		r.Fail()
		return 0
	}
	return t
}

func (r *reader) span() span {
	s := span{r.token(), r.token()}
	if s.lo > s.hi {
		r.Fail()
	}
	return s
}

func (r *reader) leaves() leafRange {
	l := leafRange{r.Uint32(), r.Uint32()}
	if l.lo > l.hi || l.hi > Leaves {
		r.Fail()
		return leafRange{}
	}
	return l
}

func (r *reader) horizon() hlc.Timestamp { return hlc.Timestamp(r.Uint64()) }

func (r *reader) records() (out []replica.Record) {
	for r.More() {
		out = append(out, replica.Record{Key: r.Bytes(), Value: r.Bytes()})
	}
	return out
}

func (r *reader) entries() (out []entry) {
	for r.More() {
		out = append(out, entry{r.token(), r.Uint64()})
	}
	return out
}

// err returns errMalformed if the message was invalid.
func (r *reader) err() error {
	if r.Failed() {
		return errMalformed
	}
	return nil
}

func appendBytes(dst, b []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(b))), b...)
}

func appendRecord(dst, key, value []byte) []byte { return appendBytes(appendBytes(dst, key), value) }

func appendSpan(dst []byte, s span) []byte {
	dst = binary.BigEndian.AppendUint64(dst, uint64(s.lo))
	return binary.BigEndian.AppendUint64(dst, uint64(s.hi))
}

func appendLeaves(dst []byte, l leafRange) []byte {
	dst = binary.BigEndian.AppendUint32(dst, l.lo)
	return binary.BigEndian.AppendUint32(dst, l.hi)
}

func appendEntry(dst []byte, e entry) []byte {
	dst = binary.BigEndian.AppendUint64(dst, uint64(e.token))
	return binary.BigEndian.AppendUint64(dst, e.sum)
}

// state is the state of a partition's copy at a node.
type state struct {
	flags byte
	sum   uint64
	// clean is the horizon up to which the copy has no collected data back. collected is the
	// horizon up to which all replicas have agreed: records that were dead by then are removed, or
	// may be.
	clean, collected      hlc.Timestamp
	known                 hlc.Timestamp // see partition.known
	disturbances, edition uint32
}

// whole reports whether a copy lacks nothing that it once held.
func (s state) whole() bool { return s.flags&flagFilling == 0 }

// damaged reports whether damage has cost a copy records that it has not got back yet.
func (s state) damaged() bool { return s.flags&flagDamaged != 0 }

// sound reports whether a copy has the same data from before the last horizon as a whole one,
// except for records lost to damage.
func (s state) sound() bool { return s.whole() || s.flags&flagSound != 0 }

func (s state) append(dst []byte) []byte {
	dst = append(dst, s.flags)
	dst = binary.BigEndian.AppendUint64(dst, s.sum)
	dst = binary.BigEndian.AppendUint64(dst, uint64(s.clean))
	dst = binary.BigEndian.AppendUint64(dst, uint64(s.collected))
	dst = binary.BigEndian.AppendUint64(dst, uint64(s.known))
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(dst, s.disturbances), s.edition)
}

func (r *reader) state() state {
	return state{r.Byte(), r.Uint64(), r.horizon(), r.horizon(), r.horizon(), r.Uint32(), r.Uint32()}
}
