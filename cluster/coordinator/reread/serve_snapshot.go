package reread

import (
	"cmp"
	"encoding/binary"
	"math/bits"

	"kvstore/cluster/internal/codec"
	"kvstore/cluster/op"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
)

// SnapshotMethod is the method of wire.Branch by which nodes of protocol 12 read one slot. The bodies are
//
//	question  the arguments of the program, as strings
//	answer    a digest of the versions (8) ‖ the reply, unless the question has the flag DigestOnly
//
// After a refusal, or if digests differ, such a node runs a transaction.
const SnapshotMethod = 7

// AcceptSnapshot answers such a question, if memory has the keys.
func (c *Coordinator) AcceptSnapshot(from ring.NodeID, m *wire.Message) {
	const digestSize, odd = 8, 0x9e3779b97f4a7c15
	p, body := program{programs: c.writes.Programs(), levels: op.Levels{W: op.Level(m.R)}, readOnly: true}, codec.NewReader(m.Body)
	for body.More() {
		p.args = append(p.args, body.Bytes())
	}
	if body.Failed() || p.programs == nil {
		c.node.Reject(from, m, wire.Failed, "")
		return
	}
	r := c.newRun(p)
	defer r.release()
	out := r.runOnce(make([]byte, digestSize))
	reader := c.readerFor(r.query)
	defer reader.release()
	reader.keepsLocks = r.keptLocks
	var digest uint64
	for _, k := range r.keys {
		digest, reader.versions = bits.RotateLeft64(digest*odd, 31)+k.version, append(reader.versions, k.keyVersion)
	}
	if binary.LittleEndian.PutUint64(out, digest); m.Flags&wire.DigestOnly != 0 {
		out = out[:digestSize]
	}
	reader.reply(from, m, out, cmp.Or(r.err, reader.checkUnchanged()))
}
