package logged

import (
	"encoding/binary"

	"kvstore/cluster/coordinator/lineage"
	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/internal/codec"
	"kvstore/cluster/raft"
	"kvstore/cluster/replog"
	"kvstore/cluster/ring"
	"kvstore/cluster/vclock/hlc"
)

// Inquiry asks what has become of some named writes; see package replog. It travels to the leader as lineage.Inquire.
//
//	argument   a partition, and the index up to which its log is cleared (uvarints) ‖ time (8) and node (4) of each name, big endian
//	reply      for each name: its fate (1) ‖ 1 if the reply is kept, else 0 ‖ size (uvarint) ‖ reply
type Inquiry struct {
	found []replog.Finding // by the local log
	// Args is nil if the local log knows all answers.
	Args [][]byte
}

// NewInquiry asks the local log first, which may be nil.
func NewInquiry(log *replog.Log, names []lineage.Name) (q Inquiry) {
	asked, partition, cleared := make([]replog.Name, len(names)), ring.Partition(0), raft.Index(0)
	for i, name := range names {
		asked[i] = replog.Name(name)
	}
	if q.found = make([]replog.Finding, len(names)); log != nil {
		q.found, cleared = log.Recall(asked)
		partition = log.Partition()
	}
	arg := binary.AppendUvarint(binary.AppendUvarint(nil, uint64(partition)), uint64(cleared))
	for i, name := range asked {
		if q.found[i].Fate != replog.Ran {
			arg = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(arg, uint64(name.Time)), name.By)
			q.Args = [][]byte{arg}
		}
	}
	return q
}

// Verdicts returns one for each name, from the leader's reply.
func (q Inquiry) Verdicts(reply []byte) (verdicts []lineage.Verdict, ok bool) {
	in := codec.NewReader(reply)
	for _, f := range q.found {
		if f.Fate != replog.Ran {
			fate, isKept, kept := replog.Fate(in.Byte()), in.Byte() == 1, in.Bytes()
			if f = (replog.Finding{Fate: fate}); isKept {
				f.Reply = kept
			}
		}
		v := lineage.Verdict{Outcome: lineage.Unknown}
		if f.Fate == replog.Ran {
			v = lineage.Verdict{Outcome: lineage.Ran, Reply: f.Reply}
		} else if f.Fate == replog.NotRun {
			v.Outcome = lineage.NotRun
		}
		verdicts = append(verdicts, v)
	}
	return verdicts, !in.Failed()
}

// Inquire serves an Inquiry at the leader, and appends the reply. The run has an entry afterwards. The errors are those of Propose.
func (r *Run) Inquire(args [][]byte, out []byte) ([]byte, error) {
	var asked []replog.Name
	var in codec.Reader
	if len(args) > 0 {
		in = codec.NewReader(args[0])
	}
	partition, cleared := ring.Partition(in.Uvarint()), raft.Index(in.Uvarint())
	if partition != r.log.Partition() { // a doubling has come between
		cleared = 0
	}
	for in.More() {
		asked = append(asked, replog.Name{Time: hlc.Timestamp(in.Uint64()), By: in.Uint32()})
	}
	if in.Failed() || len(asked) == 0 {
		return out, message.ErrLost
	}
	found, index, err := r.admitted.Inquire(asked, cleared)
	for _, f := range found {
		if out = append(out, byte(f.Fate), 0); f.Reply != nil {
			out[len(out)-1] = 1
		}
		out = message.AppendString(out, f.Reply)
	}
	_, err = r.noteProposed(index, err)
	return out, err
}
