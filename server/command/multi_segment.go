package command

import (
	"encoding/binary"
	"time"

	"kvstore/cluster/op"
	storagekey "kvstore/storage/key"
	"kvstore/storage/pieces"
	"kvstore/storage/vary"
)

// callList is a list of commands. Each is
//
//	database ‖ number of arguments ‖ (length ‖ argument)…
//
// with numbers as uvarints.
type callList []byte

func (l callList) add(db uint8, args ...[]byte) callList {
	l = binary.AppendUvarint(append(l, db), uint64(len(args)))
	for _, a := range args {
		l = pieces.Append(binary.AppendUvarint(l, uint64(len(a))), a)
	}
	return l
}

// take removes the first command, and appends its arguments to args. If the list is malformed, it
// becomes empty, and nothing is appended.
func (l *callList) take(args [][]byte) (db uint8, _ [][]byte) {
	rest, before := *l, len(args)
	if *l = nil; len(rest) < 2 || !storagekey.IsOfClients(rest[0]) {
		return 0, args
	}
	count, n := binary.Uvarint(rest[1:])
	if n <= 0 {
		return 0, args
	}
	for db, rest = rest[0], rest[1+n:]; count > 0; count-- {
		size, n := binary.Uvarint(rest)
		if n <= 0 || size > uint64(len(rest)-n) {
			return 0, args[:before]
		}
		end := n + int(size)
		args, rest = append(args, rest[n:end:end]), rest[end:]
	}
	*l = rest
	return db, args
}

// The reply of a segment is empty if a watched key has changed. Otherwise it is an error, or segmentRan
// and the reply of each command behind its length.
const (
	segmentRan = '+'
	frameSize  = 4
)

// maxBatch bounds the commands of a segment whose operations share a round trip.
const maxBatch = 1024

// batched is a command of a segment whose steps wait in Tx.steps.
type batched struct {
	cmd   *Command // nil for a step of addStates
	steps int
}

// runSegment runs the inner commands of a transaction: exec watches commands.
func runSegment(c *Ctx) {
	t := c.Tx
	if !t.unchanged(c.Args[1]) {
		return
	}
	c.Out, t.commands = append(c.Out, segmentRan), c.Args[2]
	var redoKeys []*redoKey
	if t.run.MayRedo() && t.levels.Mode == op.Sloppy {
		redoKeys = t.env.Table.redoKeys(c.Args[1], c.Args[2])
	}
	t.addStates(redoKeys, stateBefore)
	for list := callList(c.Args[2]); len(list) > 0 && c.Err == nil; {
		from := len(t.args)
		t.session.DB, t.args = list.take(t.args)
		args := t.args[from:len(t.args):len(t.args)]
		cmd := t.env.Table.resolveSent(args)
		if cmd == nil {
			c.Err = errUnknownProgram
			break
		}
		switch t.needs = cmd.needs(false); {
		case cmd.onlyTakesSteps():
			if t.batch = append(t.batch, batched{cmd: cmd, steps: t.addSteps(cmd, args)}); len(list) == 0 {
				t.addStates(redoKeys, stateAfter)
			}
			if len(t.batch) == vary.SegmentBatch.Or(maxBatch) || len(list) == 0 {
				c.Out, c.Err = t.runBatch(c.Out)
			}
		default:
			if c.Out, c.Err = t.runBatch(c.Out); c.Err == nil {
				at, began := len(c.Out), time.Now()
				c.Out, c.Err = t.Run(beginFrame(c.Out), cmd, args)
				endFrame(c.Out, at)
				t.noteRunTime(time.Since(began))
			}
		}
		if len(c.Out) > op.MaxTxnBytes {
			c.Err = op.ErrTxnTooLarge
		}
	}
	if c.Err != nil {
		t.Discard()
		return
	}
	t.addRedos(redoKeys)
}

// runBatch runs the batched commands, and appends their replies.
func (t *Tx) runBatch(out []byte) ([]byte, error) {
	batch := t.batch
	t.batch, t.args = t.batch[:0], t.args[:0]
	steps, err := t.runSteps()
	if err != nil {
		return out, err
	}
	for _, b := range batch {
		if b.cmd == nil {
			steps = steps[b.steps:]
			continue
		}
		t.noteRunTime(runTimeOf(steps[:b.steps]))
		at := len(out)
		out, steps = t.appendReply(beginFrame(out), b.cmd, steps[:b.steps]), steps[b.steps:]
		endFrame(out, at)
	}
	return out, nil
}

func beginFrame(out []byte) []byte { return binary.LittleEndian.AppendUint32(out, 0) }

func endFrame(out []byte, at int) {
	if n := len(out) - at - frameSize; n >= 0 { // a void run may return anything
		binary.LittleEndian.PutUint32(out[at:], uint32(n))
	}
}
