package writes

import (
	"bytes"
	"encoding/binary"

	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/rpc/wire"
	"kvstore/storage/pieces"
	"kvstore/storage/recycle"
	"kvstore/storage/vary"
)

// A reply rides with the effects, and counts once the client's node has stored them. If another replica completes the
// quorum first, the leader does not know whether that node can. It sends a short reply again. For a long one it sends only
// wire.Ridden with a hash, since the node may still have the reply of a run that was aborted.

// leastRidden is the length from which a reply is not sent again.
const leastRidden = 512

func isLongReply(reply []byte) bool { return len(reply) >= vary.RepeatedReply.Or(leastRidden) }

func appendHash(dst, reply []byte) []byte {
	return binary.LittleEndian.AppendUint64(dst, pieces.Hash(reply))
}

// NoteReplyUnderWay says that the present reply rides with effects that no later message overtakes.
func (j *Job) NoteReplyUnderWay() { j.hasRidden = j.Cmd.Attempt.Name.IsSet() && isLongReply(j.Reply()) }

// KeepRiders follows a message with a list of replies. It keeps those that have not completed their requests.
func (c *Coordinator) KeepRiders(list, links []byte) {
	for id, reply := range message.RepliesIn(list, links) {
		if f, ok := c.node.Waiters.Find(id).(*forwardOp); ok {
			f.keepRider(id, reply)
		}
	}
}

func (f *forwardOp) keepRider(id uint64, reply []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.id == id {
		f.ridden = recycle.Append(f.ridden[:0], reply)
	}
}

// completeRidden ends a write that the caller owns. Without the reply, its node inquires as after a lost connection.
func (f *forwardOp) completeRidden(m *wire.Message) {
	if !bytes.Equal(appendHash(make([]byte, 0, 8), f.ridden), m.Body) {
		f.abandon()
		return
	}
	f.peer.NoteRing(m.Epoch)
	f.complete(f.ridden, nil)
}
