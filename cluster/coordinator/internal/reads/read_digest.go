package reads

import (
	"math/bits"

	"kvstore/cluster/op"
	"kvstore/cluster/rpc/wire"
	"kvstore/cluster/vclock"
	"kvstore/storage/pieces"
	"kvstore/storage/vary"
)

// A client's read without a local copy asks one replica for its record, and the others for their digests. A digest
// that matches stands for that record, and the read concludes as if each replica had sent it. A replica with another
// digest is asked again, for its record.
//
// The record of a large collection is only its head. So the first replica also runs the command, and sends the reply
// (answer_reply.go). That reply counts if the read concludes with the same head.

// readDigests is what a read knows of answers without a record. All of it is guarded by mu.
type readDigests struct {
	takesDigests bool
	hasRecord    bool   // an answer has had a record
	bare         uint64 // the positions whose answers are only digests
	repliedOn    uint64 // the digest of the head whose reply the request has, or 0
}

// chooseDigests decides whether digests may do. A fallback seldom has the record of a replica. The caller holds mu.
func (o *readOp) chooseDigests() {
	isAway := o.next == nil && o.local < 0 && !o.usesFallbacks()
	o.readDigests = readDigests{takesDigests: isAway && !o.isWhole && !vary.Digests.IsSkipped()}
}

func (o *readOp) usesFallbacks() bool { return o.late|o.assigned.ByFallbacks() != 0 }

// askNearFirst has the record come from this node's data centre, if the read asks others too. The caller holds mu.
func (o *readOp) askNearFirst() {
	place := &o.v.Placements[o.partition]
	if o.asked != 0 || place.All()&^place.Local == 0 {
		return
	}
	_, prompt := o.v.Reachable(o.partition)
	if pos := o.pick(place.Local & place.All() & prompt &^ o.tally.Bad); pos >= 0 && !o.fresh.MetBy(1<<uint(pos)) {
		o.send(pos)
	}
}

// narrow has a wire.Read ask for no more than the read lacks. Until a record has come, each step asks for one, so a
// hedge can replace a late replica. The caller holds mu.
func (o *readOp) narrow(m *wire.Message) {
	switch {
	case o.usesFallbacks():
	case o.hasRecord, o.then.hasAskedForRecord:
		m.Flags |= wire.DigestOnly
	case o.req.Op.Elements:
		m.Kind, m.Proto, m.Op, m.Args = wire.Evaluate, o.req.Proto, o.req.Op.WireName(), o.args
	}
	o.then.hasAskedForRecord = true
}

// isBare reports whether a replica has a record, and has sent only its digest.
func isBare(m *wire.Message) bool { return m.Status == wire.OK && len(m.Object) == 0 }

// noteDigest follows an answer with the status OK. The caller holds mu.
func (o *readOp) noteDigest(pos int, m *wire.Message) {
	if o.answered[pos].digest = m.Digest; isBare(m) {
		o.bare |= 1 << uint(pos)
		return
	}
	if o.hasRecord = true; len(m.Body) > 0 && o.takesDigests {
		o.req.Out, o.repliedOn = pieces.Append(o.req.Out[:0], m.Body), m.Digest
	}
}

// fillBare gives each bare answer the record that has its digest, and reports whether all have one now. The caller
// holds mu.
func (o *readOp) fillBare() bool {
	for whole := o.tally.OK &^ o.bare; whole != 0 && o.bare != 0; whole &= whole - 1 {
		record := o.answered[bits.TrailingZeros64(whole)].object
		if len(record) == 0 {
			continue
		}
		digest := vclock.DigestOf(record)
		for set := o.bare; set != 0; set &= set - 1 {
			if pos := bits.TrailingZeros64(set); o.answered[pos].digest == digest {
				o.answered[pos].object = pieces.Append(o.answered[pos].object[:0], record)
				o.bare &^= 1 << uint(pos)
			}
		}
	}
	return o.bare == 0
}

// askForRecords goes on without digests. The records that have come still count: a replica that was a write behind
// mostly has that write by now. They may even suffice, if more replicas have answered than the level needs. The caller
// holds mu.
func (o *readOp) askForRecords() readState {
	if o.isWhole, o.takesDigests = true, false; o.usesFallbacks() {
		return o.restart()
	}
	o.release() // the new questions get timers of their own
	o.tally.OK &^= o.bare
	o.asked &= o.tally.OK | o.tally.Bad
	o.bare, o.overdue, o.began = 0, false, o.clock()
	if !o.register() {
		return o.end(op.ErrOverloaded)
	}
	return o.proceed()
}

// hasReplyOn reports whether a replica has run the command on an object that still lives at this node's time.
func (o *readOp) hasReplyOn(object *vclock.Object, now int64) bool {
	if o.repliedOn == 0 || o.repliedOn != object.Digest() {
		return false
	}
	_, deadline := object.Shown()
	return !vclock.Expired(deadline, now)
}
