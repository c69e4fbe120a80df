package message

import (
	"errors"
	"fmt"
	"testing"

	"kvstore/cluster/op"
)

func TestWhatMayBeRepeated(t *testing.T) {
	for _, c := range []struct {
		err                  error
		write, read, blocked bool
	}{
		{op.ErrNoQuorum, true, true, true},
		{fmt.Errorf("a branch: %w", op.ErrChanging), true, true, true},
		{op.ErrContended, true, true, true},
		{op.ErrTimeout, false, true, false},
		{ErrExpired, false, true, false},
		{ErrLost, false, false, false},
		{op.ErrOverloaded, false, false, true},
		{op.ErrFull, false, false, false},
		{op.ErrTxnTooLarge, false, false, false},
		{nil, false, false, false},
	} {
		of := TraitsOf(c.err)
		if got, want := [...]bool{of.MayRepeat(false), of.MayRepeat(true), of.MayWaitOn()}, [...]bool{c.write, c.read, c.blocked}; got != want {
			t.Errorf("%v: a write, a read and a blocked client go on: %v, want %v", c.err, got, want)
		}
	}
}

func TestNoRowOfTraitsHidesAnother(t *testing.T) {
	for i, row := range traits {
		for _, earlier := range traits[:i] {
			if errors.Is(row.err, earlier.err) && row.Traits != earlier.Traits {
				t.Errorf("%q gets the traits of %q", row.err, earlier.err)
			}
		}
	}
}
