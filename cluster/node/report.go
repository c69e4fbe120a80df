package node

import (
	"context"
	"encoding/binary"
	"math"
	"time"

	"kvstore/cluster/keyspace"
	"kvstore/cluster/member"
	"kvstore/cluster/merkle"
	"kvstore/cluster/node/load"
	"kvstore/cluster/ring"
	"kvstore/cluster/ring/transfer"
	"kvstore/cluster/rpc/call"
)

// Report is what a member says to operators and planners of the ring: how far it is with the
// transfers that it drives, and how much it holds.
type Report struct {
	Planned  int // transfers that the last plan gave it, or that were left when it started
	Waiting  int // of them
	Moving   int // of them
	Copied   int // of those moving: only their last steps are left
	Dropping int // partitions that have left and are still here
	Keys     int64
	AllKeys  int64 // of those moving and not Copied, an estimate; the others, too
	Bytes    int64
	AllBytes int64
	Rate     float64       // bytes a second
	Left     time.Duration // 0 when it is not known
	KeyBytes float64       // about how many bytes a key takes on its disk
	Free     int64         // bytes on its disk
	Stored   int64         // bytes that it has there
	Most     int64         // bytes a second that it takes at most: transfer.rate
	Moves    int           // partitions that it takes at a time: transfer.moves
	Reason   string        // what keeps it from going on
	Holds    []int64       // keys by partition; nil unless asked for
}

const (
	// reportWithin bounds the question to one member.
	reportWithin = 2 * time.Second
	// askHolds in the question asks for Holds too.
	askHolds = 1
	// maxReason bounds the reason of a report.
	maxReason = 512
)

// append encodes a report:
//
//	sixteen numbers (8 each) ‖ size of the reason (2) ‖ reason ‖ keys of a partition (8), ...
//
// Rate and KeyBytes are IEEE 754 numbers. All numbers are big endian.
func (r *Report) append(dst []byte) []byte {
	for _, v := range [...]uint64{
		uint64(r.Planned), uint64(r.Waiting), uint64(r.Moving), uint64(r.Dropping), uint64(r.Keys), uint64(r.AllKeys),
		uint64(r.Bytes), uint64(r.AllBytes), math.Float64bits(r.Rate), uint64(r.Left), math.Float64bits(r.KeyBytes),
		uint64(r.Free), uint64(r.Stored), uint64(r.Most), uint64(r.Moves), uint64(r.Copied),
	} {
		dst = binary.BigEndian.AppendUint64(dst, v)
	}
	reason := r.Reason[:min(len(r.Reason), maxReason)]
	dst = append(binary.BigEndian.AppendUint16(dst, uint16(len(reason))), reason...)
	for _, keys := range r.Holds {
		dst = binary.BigEndian.AppendUint64(dst, uint64(keys))
	}
	return dst
}

func decodeReport(b []byte) (*Report, error) {
	const numbers = 16
	if len(b) < 8*numbers+2 {
		return nil, call.ErrMalformed
	}
	at := func(i int) int64 { return int64(binary.BigEndian.Uint64(b[8*i:])) }
	r := &Report{
		Planned: int(at(0)), Waiting: int(at(1)), Moving: int(at(2)), Dropping: int(at(3)), Keys: at(4), AllKeys: at(5), Bytes: at(6), AllBytes: at(7),
		Rate: math.Float64frombits(uint64(at(8))), Left: time.Duration(at(9)), KeyBytes: math.Float64frombits(uint64(at(10))),
		Free: at(11), Stored: at(12), Most: at(13), Moves: int(at(14)), Copied: int(at(15)),
	}
	b = b[8*numbers:]
	reason := int(binary.BigEndian.Uint16(b))
	if b = b[2:]; len(b) < reason || (len(b)-reason)%8 != 0 {
		return nil, call.ErrMalformed
	}
	r.Reason, b = string(b[:reason]), b[reason:]
	for ; len(b) > 0; b = b[8:] {
		r.Holds = append(r.Holds, int64(binary.BigEndian.Uint64(b)))
	}
	return r, nil
}

// reporter makes this node's report, and collects those of the other members.
type reporter struct {
	self     ring.NodeID
	ring     *member.View
	driver   *transfer.Driver
	planned  func() int // transfers that the last plan gave this node
	keeper   *merkle.Keeper
	keyspace *keyspace.Keyspace
	load     *load.Meter
	calls    *call.Calls
}

// handle registers the handler.
func (o *reporter) handle() {
	o.calls.Handle(call.Report, func(ctx context.Context, _ ring.NodeID, body []byte) ([]byte, error) {
		return o.own(ctx, len(body) == 1 && body[0] == askHolds).append(nil), nil
	})
}

// own returns this node's report, with what it holds if that is asked for.
func (o *reporter) own(ctx context.Context, holds bool) *Report {
	p, room := o.driver.Progress(), o.load.Room()
	out := &Report{
		Waiting: p.Waiting, Moving: len(p.Moving), Copied: p.Copied, Dropping: p.Dropping, Keys: p.Keys, AllKeys: p.AllKeys, Bytes: p.Bytes, AllBytes: p.AllBytes,
		Rate: p.Rate, Left: p.Left, Reason: p.Reason, Most: o.keeper.MoveRate(), Moves: o.driver.Parallel(), Free: room.Free, Stored: room.Stored,
	}
	out.Planned = max(o.planned(), out.Waiting+out.Moving)
	for i := range p.Moving {
		if out.Reason == "" {
			out.Reason = p.Moving[i].Reason
		}
	}
	if out.Reason == "" {
		out.Reason = p.LeftWhy
	}
	if r := o.ring.Load(); holds && r != nil {
		out.KeyBytes, out.Holds = keyBytes(ctx, o.load, o.keyspace), make([]int64, r.Q)
		for p := range out.Holds {
			out.Holds[p] = keysOf(ctx, o.keyspace, r, ring.Partition(p))
		}
	}
	return out
}

// all asks all members that this node reaches. It leaves out those that do not answer in time, and
// those of another release.
func (o *reporter) all(ctx context.Context, holds bool) map[ring.NodeID]*Report {
	r := o.ring.Load()
	if r == nil {
		return nil
	}
	body := []byte{0}
	if holds {
		body[0] = askHolds
	}
	ctx, cancel := context.WithTimeout(ctx, reportWithin)
	defer cancel()
	answers := o.calls.AskOthers(ctx, r, call.Report, body)
	reports := map[ring.NodeID]*Report{o.self: o.own(ctx, holds)}
	for id, b := range answers() {
		if report, err := decodeReport(b); err == nil {
			reports[id] = report
		}
	}
	return reports
}
