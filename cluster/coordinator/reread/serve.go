package reread

import (
	"bytes"
	"encoding/binary"

	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/internal/codec"
	"kvstore/cluster/op"
	"kvstore/cluster/quorum"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/storage/vary"
)

// A question is a wire.Branch whose digest is its number in the round. The bodies are
//
//	question  level (1) ‖ time of the run ‖ entries; see package message
//	answer    number ‖ for each entry: version (8), and the result if the entry has a step
//
// The object of an entry is a step, or empty. Any status but OK says that the replica cannot confirm some key.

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
	reader := c.readerFor(query{v: v, level: level(body.Byte()), now: int64(body.Uvarint()), mayBlock: mayBlock})
	defer reader.release()
	answer := &wire.Message{Kind: wire.WriteReply, ID: m.ID}
	out, err := reader.serve(binary.AppendUvarint(make([]byte, 0, len(m.Body)), m.Digest), &body)
	switch {
	case err == errWouldWait && !mayBlock:
		return false
	case err != nil:
		answer.Status = wire.Failed
	default:
		answer.Body = out
	}
	_ = c.node.Send(from, v, answer) // the other node notices a lost connection
	return true
}

// serve appends the answers to some entries.
func (r *copyReader) serve(out []byte, entries *codec.Reader) ([]byte, error) {
	for keys, replied := 0, 0; entries.More(); keys++ {
		_, key, encoded := message.ReadEntry(entries)
		if !r.mayBlock && keys == vary.RereadKeys.Or(maxInlineKeys) {
			return nil, errWouldWait
		}
		if len(encoded) == 0 {
			version, err := r.load(key)
			if err != nil {
				return nil, err
			}
			out = binary.LittleEndian.AppendUint64(out, version)
			continue
		}
		list := codec.NewReader(encoded)
		step := message.ReadStep(&list, r.c.node.Options.Ops)
		if list.Failed() || step.Op.Write || replied > op.Large {
			return nil, errNeedsClaims
		}
		version, err := r.run(key, step)
		if err != nil {
			return nil, err
		}
		out = message.AppendNumber(binary.LittleEndian.AppendUint64(out, version), step.Finding())
		out, replied = message.AppendString(out, step.Out), replied+len(step.Out)
	}
	if entries.Failed() {
		return nil, wire.ErrMalformed
	}
	return out, nil
}
