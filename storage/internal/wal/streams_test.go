package wal

import (
	"bytes"
	"fmt"
	"reflect"
	"testing"
)

// exampleOps returns one operation of each kind that uses streams.
func exampleOps() (ops []byte) {
	span := Span{Stream: 1, Index: 5, Offset: 1, Length: 2}.Append(nil)
	ops = AppendStreamOp(ops, OpRestart, Position{Stream: 1, Index: 4}, nil)
	ops = AppendStreamOp(ops, OpEntry, Position{Stream: 1, Index: 5, Term: 2}, []byte("abc"))
	ops = AppendOp(ops, OpSetFrom, []byte("k"), span)
	ops = AppendSumOp(ops, OpSetFrom, []byte("k"), span, 9)
	ops = AppendStreamOp(ops, OpCut, Position{Stream: 1, Index: 5}, nil)
	ops = AppendStreamOp(ops, OpApplied, Position{Stream: 1, Index: 5}, nil)
	ops = AppendStreamOp(ops, OpJoin, Position{Stream: 2, Index: 1, Term: 2}, Pieces{Stream: 1, Length: 3}.Append(nil))
	return AppendOp(ops, OpCutAll, nil, nil)
}

func TestEncodingOfOperationsOnStreams(t *testing.T) {
	const want = "0a0300010400" + "080303010502616263" + "0c01046b01050102" + "0d010409000000000000006b01050102" +
		"090300010500" + "0b0300010500" + "0f03020201020103" + "0e0000"
	if got := fmt.Sprintf("%x", exampleOps()); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	var again []byte
	for op, rest, ok := NextOp(exampleOps()); ok; op, rest, ok = NextOp(rest) {
		again = op.Append(again)
	}
	if !bytes.Equal(again, exampleOps()) {
		t.Errorf("decoded and encoded again: %x", again)
	}
}

// applyAll does operations up to the first error.
func applyAll(s *Streams, ops []byte) (err error) {
	for op, rest, ok := NextOp(ops); ok && err == nil; op, rest, ok = NextOp(rest) {
		if op.IsOnStream() {
			err = s.Apply(op)
		} else if op.IsSetFrom() {
			_, err = s.Resolve(op)
		}
	}
	return err
}

// FuzzStreams checks that no operations panic, that none fails after Check, and that a carry restores the streams.
func FuzzStreams(f *testing.F) {
	const restartAndEntry = 15
	f.Add(exampleOps()[:restartAndEntry], exampleOps()[restartAndEntry:])
	f.Add(exampleOps()[:restartAndEntry], exampleOps()[restartAndEntry:restartAndEntry+8])
	f.Fuzz(func(t *testing.T, earlier, batch []byte) {
		s := NewStreams(nil)
		_ = applyAll(s, earlier)
		if checked, err := s.Check(batch), applyAll(s, batch); checked == nil && err != nil {
			t.Fatalf("after Check: %v", err)
		}
		carry, _ := s.AppendCarry(nil)
		restored := NewStreams(s.Applied())
		if err := applyAll(restored, carry); err != nil || !reflect.DeepEqual(restored.All(), s.All()) {
			t.Fatalf("the carry gives %v, %v; want %v", restored.All(), err, s.All())
		}
		if restored.Bytes() != s.Bytes() || int64(len(carry)) > s.Bytes() {
			t.Fatalf("a carry of %d bytes gives %d bytes of %d", len(carry), restored.Bytes(), s.Bytes())
		}
	})
}
