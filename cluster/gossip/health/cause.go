package health

import (
	"time"

	"kvstore/cluster/ring"
)

// Cause is an illness. Messages carry these numbers.
type Cause uint8

// The causes.
const (
	None Cause = iota
	Link
	Disk
	Processor
	Unsteady // its connections stall or break repeatedly
	Clock
)

// String returns a word for labels and logs.
func (c Cause) String() string {
	names := [...]string{"none", "link", "disk", "processor", "unsteady", "clock"}
	if int(c) < len(names) {
		return names[c]
	}
	return "unknown"
}

// Finding is an ill node as this one knows it.
type Finding struct {
	Node  ring.NodeID
	Cause Cause
	// Skew is how far a wrong clock is ahead of this node's.
	Skew time.Duration
}
