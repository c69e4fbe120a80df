package health

import (
	"fmt"
	"testing"
	"time"

	"kvstore/tests/pinned"
)

func TestPinned040Messages(t *testing.T) {
	p := pinned.Open(t)
	report := Report{Clock: 0x018bcfe568000007, Disk: time.Second, Late: time.Millisecond, Work: time.Minute}.Append(nil)
	released := report[:len(report)-3] // without the fields of protocol 15
	p.Check("report", released)
	p.Check("opinions", opinions{1: {cause: 1, isFresh: true}, 2: {cause: 2}}.encode())
	p.Check("causes", fmt.Appendf(nil, "%d", []Cause{Link, Disk, Processor, Unsteady, Clock}))
}

func TestPinned080Report(t *testing.T) {
	r := Report{Clock: 0x018bcfe568000007, Disk: time.Second, Late: time.Millisecond, Work: time.Minute, Busy: time.Hour, Wall: 2e18, Slowest: 2e18 - 5}
	pinned.Open(t).Check("report", r.Append(nil))
}
