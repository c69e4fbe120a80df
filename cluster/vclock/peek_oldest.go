package vclock

import (
	"kvstore/cluster/vclock/hlc"
)

// PeekOldest returns the earliest time among the siblings, the deadline and the living elements of an encoded
// object. It returns 0 if it cannot read them.
func PeekOldest(b []byte) hlc.Timestamp {
	if len(b) >= plainSize && b[0]&formMask == formPlain {
		return DecodeDot(b[1:]).Time
	}
	var o Object
	if o.Decode(b) != nil || len(o.Siblings) == 0 {
		return 0
	}
	return o.Oldest()
}

// PeekMayShowNothing is Object.MayShowNothing for an encoded object.
func PeekMayShowNothing(b []byte) bool {
	hasOneWriter := siblingsTag(b)&formMask == formPlain
	if !HasCollection(b) || hasOneWriter && PeekFieldDeadline(b) == 0 {
		return false
	}
	var o Object
	return o.decodeUnchecked(b) == nil && o.MayShowNothing()
}
