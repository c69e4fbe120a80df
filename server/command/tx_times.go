package command

import (
	"encoding/binary"
	"time"

	"kvstore/cluster/op"
)

// Commands that share a run have their replies at the same time, so only the node that runs them knows which one was
// slow. It reports each that took op.LongRun or more among the Messages. Earlier releases skip that kind.
const runTimeKind = 14

// noteRunTime reports the run time of a script, of the next inner command of EXEC, or of a call of a series.
func (t *Tx) noteRunTime(took time.Duration) {
	if took >= op.LongRun {
		t.messages = t.messages.addRunTime(t.finished, took)
	}
	t.finished++
}

func (l callList) addRunTime(index int, took time.Duration) callList {
	var b [8 + 8]byte
	binary.LittleEndian.PutUint64(b[:], uint64(index))
	binary.LittleEndian.PutUint64(b[8:], uint64(took))
	return l.add(runTimeKind, b[:])
}

func runTimeOf(steps []op.Step) (sum time.Duration) {
	for i := range steps {
		sum += steps[i].Took
	}
	return sum
}

// EachRunTime calls fn for each command that ran long, in their order. index counts the inner commands of EXEC.
func (m Messages) EachRunTime(fn func(index int, took time.Duration)) {
	var room [3][]byte
	for list := callList(m); len(list) > 0; {
		if kind, args := list.take(room[:0]); kind == runTimeKind && len(args) == 1 && len(args[0]) == 8+8 {
			fn(int(binary.LittleEndian.Uint64(args[0])), time.Duration(binary.LittleEndian.Uint64(args[0][8:])))
		}
	}
}
