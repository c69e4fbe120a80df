package command

import (
	"encoding/binary"

	"kvstore/cluster/op"
)

// Series is calls that follow each other on a connection, and run as one program. Each has the reply and the
// effects that it would have by itself. If one needs more than a short run, none has any, and the client's node
// sends fewer at a time. So the limits of a script never discard the writes of another call.
type Series struct {
	calls callList
	ends  []int // of each call in calls
}

// seriesWord takes the place of the command in the program. No command has this name.
var seriesWord = []byte("script series")

// SeriesProtocol is the first protocol whose nodes run other calls than those of scripts in a series.
const SeriesProtocol = 12

// Add appends a copy of a call.
func (s *Series) Add(args [][]byte) {
	s.calls = s.calls.add(0, args...)
	s.ends = append(s.ends, len(s.calls))
}

// Reset removes all calls. Their memory is used again.
func (s *Series) Reset() { s.calls, s.ends = s.calls[:0], s.ends[:0] }

// Size returns the bytes of the calls.
func (s *Series) Size() int { return len(s.calls) }

func (s *Series) between(from, to int) callList {
	if from == 0 {
		return s.calls[:s.ends[to-1]]
	}
	return s.calls[s.ends[from-1]:s.ends[to-1]]
}

// AppendCall appends the arguments of the call at an index.
func (s *Series) AppendCall(dst [][]byte, index int) [][]byte {
	call := s.between(index, index+1)
	_, dst = call.take(dst)
	return dst
}

// AppendProgram appends the program of the calls from one index up to another. See CutOutput for its output.
func (s *Series) AppendProgram(dst [][]byte, header []byte, from, to int) [][]byte {
	return append(dst, header, seriesWord, s.between(from, to))
}

// CutOutput splits the output of a series after that of its first call. If the calls have not run, out is empty.
func CutOutput(out []byte) (first, rest []byte) {
	if len(out) < frameSize {
		return nil, nil
	}
	end := min(frameSize+int(binary.LittleEndian.Uint32(out)), len(out))
	return out[frameSize:end], out[end:]
}

// FitsSeries reports whether a call outside MULTI does the same in a series as by itself. For EXEC see Multi.FitsSeries.
func (c *Command) FitsSeries() bool {
	if c.Blocks != nil || c.Has(Watches) || c.Flags&NoMulti != 0 {
		return false
	}
	return c.onlyTakesSteps() || c.Atomic != nil || c.Isolated
}

// FitsSeries reports whether the segment is all that EXEC has to run. m may be nil.
func (m *Multi) FitsSeries() bool {
	isDoomed := m == nil || m.Refused || m.unwatched
	return !isDoomed && len(m.inner) > 0 && len(m.outer) == 0
}

// onlyTakesSteps reports whether a command is operations that need no reply of each other.
func (c *Command) onlyTakesSteps() bool { return c.InTx == nil && (c.Op != nil || c.Scatter != nil) }

func isSeries(args [][]byte) bool { return len(args) == 3 && string(args[1]) == string(seriesWord) }

// seriesKeys is Programs.Keys for a series.
func (p *Programs) seriesKeys(args [][]byte, fn func(db uint8, key []byte)) (open, readOnly bool) {
	call := append(make([][]byte, 0, 8), args[0])
	readOnly = true
	for list := callList(args[2]); len(list) > 0; {
		_, call = list.take(call[:1])
		if cmd := p.resolve(call); cmd != nil {
			_, onlyReads := p.commandKeys(cmd, call, fn)
			open, readOnly = open || !cmd.onlyTakesSteps(), readOnly && onlyReads
		}
	}
	return open, readOnly
}

// runSeries is Programs.Run for a series. The steps of plain commands that follow each other share a round trip.
func (p *Programs) runSeries(run op.Tx, levels op.Levels, args [][]byte, out []byte) []byte {
	short, header, from := newShortRun(run), args[0], len(out)
	if !isHeader(header) {
		return out
	}
	plain := p.begin(short, levels, header)
	for list := callList(args[2]); len(list) > 0 && short.Do(nil) == nil; {
		at := len(plain.args)
		_, plain.args = list.take(append(plain.args, header))
		call := plain.args[at:len(plain.args):len(plain.args)]
		cmd := p.resolve(call)
		isPlain := cmd != nil && cmd.onlyTakesSteps()
		if isPlain {
			plain.needs = cmd.needs(false)
			plain.batch = append(plain.batch, batched{cmd: cmd, steps: plain.addSteps(cmd, call[1:])})
		}
		if !isPlain || len(list) == 0 {
			out = plain.runOutputs(out)
		}
		if !isPlain && short.Do(nil) == nil {
			out = p.runInSeries(short, levels, cmd, call, out)
		}
		if len(out)-from > op.Large {
			short.Discard()
		}
	}
	if p.end(plain); short.err != nil {
		run.Abort()
		return out[:from]
	}
	return out
}

// runOutputs runs the batched commands, and appends an output for each.
func (t *Tx) runOutputs(out []byte) []byte {
	batch := t.batch
	t.batch, t.args = t.batch[:0], t.args[:0]
	steps, err := t.runSteps()
	for i := 0; err == nil && i < len(batch); i++ {
		at, b := len(out), batch[i]
		t.hits, t.misses = 0, 0
		out, steps = t.appendTrailer(t.appendReply(beginFrame(out), b.cmd, steps[:b.steps])), steps[b.steps:]
		endFrame(out, at)
	}
	if err != nil && t.run.Do(nil) == nil { // memory is short
		t.Discard()
	}
	return out
}

// runInSeries appends the output of a call that is a program by itself. cmd may be nil.
func (p *Programs) runInSeries(short *shortRun, levels op.Levels, cmd *Command, call [][]byte, out []byte) []byte {
	at := len(out)
	out = p.runCommand(short, levels, call, beginFrame(out))
	if endFrame(out, at); cmd != nil && cmd.NeedsBatches(out[at:], nil) {
		short.Discard()
	}
	return out
}

var errNotShort = op.Internal("the call needs a run of its own")

// shortRun is a run as the calls of a series see it. It refuses all that concerns more than one call.
type shortRun struct {
	op.Tx
	err error
}

// newShortRun refuses a run without a journal. Each call might get one by itself, and a failure could tear it here.
func newShortRun(run op.Tx) *shortRun {
	r := &shortRun{Tx: run}
	if j, ok := run.(op.Journaled); ok && j.IsTooLargeForJournal() {
		r.Discard()
	}
	return r
}

func (r *shortRun) Do(steps []op.Step) error {
	if r.err != nil {
		return r.err
	}
	return r.Tx.Do(steps)
}

func (r *shortRun) Detached() bool { return false }

func (r *shortRun) Detach() error {
	r.Discard()
	return r.err
}

func (r *shortRun) Discard() { r.err = errNotShort }

func (r *shortRun) Abort() { r.Discard() }

// CommitLast does nothing, because moves are only in strict series, which commit all keys or none.
func (r *shortRun) CommitLast(uint8, []byte) {}

func (r *shortRun) Flush(int, bool, func() error) error { return r.Detach() }

func (r *shortRun) Continue(op.Pages) (op.Ticket, error) { return op.Ticket{}, r.Detach() }
