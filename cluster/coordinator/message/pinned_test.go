package message

import (
	"errors"
	"fmt"
	"testing"

	"kvstore/cluster/op"
	"kvstore/cluster/rpc/wire"
	"kvstore/storage/budget"
	"kvstore/tests/pinned"
)

// Each text is that of the release, and stands for its error in an answer.
func TestPinned020Errors(t *testing.T) {
	p := pinned.Open(t)
	all := []error{
		op.ErrReadOnly, op.ErrSlow, op.ErrShortage, op.ErrTooManySiblings, op.ErrLevel, op.ErrCorrupt, op.ErrContended, op.ErrTxnTooLarge, op.ErrTooLarge,
		op.ErrOldMember, budget.ErrShort, budget.ErrTooLarge, ErrConflict, ErrMoved, ErrUndecided, ErrPeerLost,
	}
	for i, want := range all {
		m := &wire.Message{Status: StatusOf(want), Body: []byte(want.Error())}
		p.Check(fmt.Sprintf("%d, status %d, also outside branches %v", i+1, m.Status, ErrorOf(m) == want), m.Body)
		if got := BranchError(m); !errors.Is(got, want) {
			t.Errorf("%q is taken for %#v", m.Body, got)
		}
	}
	expiring := &wire.Message{Status: wire.Failed, Body: []byte(op.ErrContended.Error() + ", or one of them is just expiring")}
	if all = append(all, ErrExpiring); BranchError(expiring) != ErrExpiring {
		t.Errorf("%q is taken for %#v", expiring.Body, BranchError(expiring))
	}
	long := &wire.Message{Status: wire.Failed, Body: []byte("the reply would have 128 MiB or over 1000000 entries of one stream; ask for fewer, as by a lower COUNT")}
	if all = append(all, op.ErrLongRead); BranchError(long) != op.ErrLongRead {
		t.Errorf("%q is taken for %#v", long.Body, BranchError(long))
	}
	strict := &wire.Message{Status: wire.Failed, Body: []byte("the key belongs to the replicated log")}
	if all = append(all, ErrStrict); BranchError(strict) != ErrStrict || ErrorOf(strict) != ErrStrict {
		t.Errorf("%q is taken for %#v", strict.Body, BranchError(strict))
	}
	if len(namedErrors) != len(all) {
		t.Errorf("nodes recognize %d errors, and %d are pinned", len(namedErrors), len(all))
	}
}

func TestPinned080Places(t *testing.T) {
	p := pinned.Open(t)
	p.Check("reply", AppendReplyAt(nil, 400, Span{At: 300, Size: 7}))
	p.Check("previewed step", AppendPreviewedStep(nil, &op.Step{
		Op: &op.Op{Name: "get"}, DB: 2, Proto: 3, Key: []byte("key"), Args: [][]byte{[]byte("a")}, Preview: op.Preview{Version: 0x0102030405060708},
	}))
}

func TestPinned0100Modes(t *testing.T) {
	pinned.Open(t).Check("no fallbacks", []byte{byte(op.NoFallbacks)})
}
