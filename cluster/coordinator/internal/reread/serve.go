package reread

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/flush"
	"kvstore/cluster/internal/codec"
	"kvstore/cluster/quorum"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/storage/vary"
)

// A question is a wire.Branch whose digest is its number in the round. The bodies are
//
//	question  level and bits (1) ‖ time of the run ‖ [moment (8)] ‖ entries; see package message
//	answer    number ‖ for each entry: version (8), and the result if the entry has a step ‖ [moment (8) ‖ unchanged (1)]
//
// The parts in brackets come with sinceMoment.
// The object of an entry is a step, or empty. Any status but OK says that the replica cannot confirm some key.

// The bits beside the level of a question. They exclude each other.
const (
	// oneMoment says that query.inOneBatch holds, and asks for versions that the replica had at one moment.
	oneMoment = 0x80
	// sinceMoment asks whether all keys are unchanged since an earlier answer, and for a new moment.
	sinceMoment = 0x40
)

type keyVersion struct {
	replica.Key
	version uint64
}

// Accept answers the question of another node.
func (c *Coordinator) Accept(v *quorum.View, from ring.NodeID, m *wire.Message) {
	if c.answer(v, from, m, false) {
		return
	}
	kept := *m
	kept.Body = bytes.Clone(m.Body)
	if !c.node.Tasks.Go(len(m.Body), func() { c.answer(v, from, &kept, true) }) {
		c.node.Reject(from, m, wire.Overloaded, "")
	}
}

// answer sends the answer. It returns false if that has to wait and mayBlock is false.
func (c *Coordinator) answer(v *quorum.View, from ring.NodeID, m *wire.Message, mayBlock bool) bool {
	body := codec.NewReader(m.Body)
	head := body.Byte()
	reader := c.readerFor(query{v: v, level: level(head &^ (oneMoment | sinceMoment)), inOneBatch: head&oneMoment != 0, now: int64(body.Uvarint()), mayBlock: mayBlock})
	defer reader.release()
	var since replica.Moment
	if head&sinceMoment != 0 {
		since = replica.Moment(body.LittleUint64())
	}
	out, err := reader.serve(binary.AppendUvarint(reader.answer.Body[:0], m.Digest), &body)
	mayBeLogged := func(k keyVersion) bool { return replica.PassesLog(reader.agreement, k.DB, true) }
	if m.Epoch != v.Epoch && slices.ContainsFunc(reader.versions, mayBeLogged) {
		err = errNeedsClaims // its logs have vouched for another ring
	}
	if err == nil && reader.inOneBatch {
		err = reader.checkUnchanged()
	}
	if err == nil && head&sinceMoment != 0 {
		out = reader.appendMoment(out, since)
	}
	if err == errWouldWait && !mayBlock {
		return false
	}
	reader.reply(from, m, out, err)
	return true
}

// appendMoment ends the answer to a question with a moment.
func (r *copyReader) appendMoment(out []byte, since replica.Moment) []byte {
	out = binary.LittleEndian.AppendUint64(out, uint64(r.c.node.Options.Replica.NewMoment()))
	if r.areUnchangedSince(since) {
		return append(out, 1)
	}
	return append(out, 0)
}

// reply answers a question with a body, or refuses it.
func (r *copyReader) reply(to ring.NodeID, question *wire.Message, body []byte, err error) {
	if r.answer = (wire.Message{Kind: wire.WriteReply, ID: question.ID, Body: body}); err != nil {
		r.answer.Status, r.answer.Body = wire.Failed, body[:0]
	}
	r.answer.Needs = flush.None
	for _, k := range r.versions {
		r.answer.Needs = max(r.answer.Needs, r.c.needs(r.agreement, &k.Key))
	}
	r.group.Unlock()
	_ = r.c.node.Send(to, r.v, &r.answer) // the other node notices a lost connection
}

// serve appends the answers to some entries.
func (r *copyReader) serve(out []byte, entries *codec.Reader) (_ []byte, err error) {
	for entries.More() && err == nil {
		if len(r.versions)%prefetchKeys == 0 {
			r.prefetchEntries(*entries)
		}
		if r.isWarmingDue() {
			r.warmEntries(*entries)
		}
		_, key, step := message.ReadEntry(entries)
		switch {
		case !r.mayBlock && len(r.versions) == vary.RereadKeys.Or(maxInlineKeys):
			err = errWouldWait
		case len(step) > 0:
			out, err = r.serveStep(out, key, codec.NewReader(step))
		default:
			var version uint64
			version, err = r.load(key, false)
			out = r.tell(out, key, version)
		}
	}
	if entries.Failed() {
		return out, wire.ErrMalformed
	}
	return out, err
}

// serveStep appends the answer to an entry with a step.
func (r *copyReader) serveStep(out []byte, key replica.Key, encoded codec.Reader) ([]byte, error) {
	step := &r.step
	message.ReadStepInto(step, &encoded, r.c.node.Options.Ops)
	if encoded.Failed() || step.Op.Write || r.replied > maxReply {
		return out, errNeedsClaims
	}
	version, err := r.run(key, step)
	r.replied += len(step.Out)
	return message.AppendString(message.AppendNumber(r.tell(out, key, version), step.Finding()), step.Out), err
}

// tell appends a version to an answer, and notes it for checkUnchanged.
func (r *copyReader) tell(out []byte, key replica.Key, version uint64) []byte {
	r.versions = append(r.versions, keyVersion{key, version})
	return binary.LittleEndian.AppendUint64(out, version)
}

// checkUnchanged fails unless the copy had all noted versions at one moment.
func (r *copyReader) checkUnchanged() error {
	if r.keepsLocks {
		return nil
	}
	r.loaded = 0
	for _, k := range r.versions {
		if version, err := r.load(k.Key, false); err != nil || version != k.version {
			return cmp.Or(err, errNeedsClaims)
		}
	}
	return nil
}
