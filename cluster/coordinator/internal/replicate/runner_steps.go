package replicate

import (
	"bytes"

	"kvstore/cluster/op"
	"kvstore/cluster/replica"
	"kvstore/storage/recycle"
	"kvstore/storage/vary"
)

// This file serves the callers that run several operations on one working copy.

// Values has the last string that an operation has put, and memory for the next one.
type Values [2][]byte

// Keep replaces the string that a run puts by a copy, because the next run uses its memory again. It comes before the event.
func (v *Values) Keep(c *op.Run) {
	switch {
	case c.Does() != op.Puts:
	case c.Context() != nil: // earlier values may remain
		*c.NewValue() = bytes.Clone(*c.NewValue())
	default:
		v[0], v[1] = recycle.Append(v[1][:0], *c.NewValue()), v[0]
		*c.NewValue() = v[0]
	}
}

// Size returns the bytes of the larger buffer.
func (v *Values) Size() int { return max(cap(v[0]), cap(v[1])) }

// Recycle passes the larger buffers on.
func (v *Values) Recycle() { *v = Values{recycle.Release(v[0]), recycle.Release(v[1])} }

// IsCostly reports whether an operation makes a new version from a large record. A single write does that on a worker.
func IsCostly(s *replica.Scratch, o *op.Op, args [][]byte) bool {
	return len(s.Stored()) > vary.CostlyRecord.Or(replica.CostlyRecord) && o.Write && o.DependsOnValue(args)
}
