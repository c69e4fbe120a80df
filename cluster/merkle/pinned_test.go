package merkle

import (
	"testing"

	"kvstore/tests/pinned"
)

// Package node pins the requests and their answers.
func TestPinnedMarks(t *testing.T) {
	p := pinned.Open(t)
	p.Check("marks", (&partition{agreed: 1, collected: 2, ended: 3, filling: true}).marks())
	p.Check("flags of a state", []byte{flagInexact, flagFilling, flagNotReplica, flagDamaged, flagSound})
}

func TestPinned030Requests(t *testing.T) {
	pinned.Open(t).Check("requests", []byte{opShed, opWithout, opAgreeWithout, opDoubled})
}

func TestPinned040Requests(t *testing.T) {
	pinned.Open(t).Check("requests", []byte{opNearby, opCompared})
}

func TestPinned050Apart(t *testing.T) {
	p := pinned.Open(t)
	p.Check("requests and flag", []byte{opApart, opAgreeApart, flagParted})
	p.Check("marks", (&partition{agreed: 1, collected: 2, ended: 3, parted: 4}).marks())
}

func TestPinned070Requests(t *testing.T) { pinned.Open(t).Check("urgent", []byte{opUrgent}) }
