package health

import (
	"fmt"
	"testing"
	"time"

	"kvstore/tests/pinned"
)

func TestPinned040Messages(t *testing.T) {
	p := pinned.Open(t)
	p.Check("report", Report{Clock: 0x018bcfe568000007, Disk: time.Second, Late: time.Millisecond, Work: time.Minute}.Append(nil))
	p.Check("opinions", opinions{1: {cause: 1, isFresh: true}, 2: {cause: 2}}.encode())
	p.Check("causes", fmt.Appendf(nil, "%d", []Cause{Link, Disk, Processor, Unsteady, Clock, HungDisk}))
}
