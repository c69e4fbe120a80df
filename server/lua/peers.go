package lua

import (
	"context"
	"encoding/binary"
	"errors"
	"iter"
	"slices"
	"time"
)

// Peers sends a request to Engine.Serve of each other node that can be reached, and yields the
// answers as they arrive, until ctx ends.
type Peers func(ctx context.Context, request []byte) iter.Seq[[]byte]

// The first byte of a request. A time has 8 bytes, big-endian. A script is
//
//	time when it was added ‖ 1 if it was loaded, else 0 ‖ text
const (
	requestAdd   = 1 // a script; no answer
	requestGet   = 2 // a digest; the answer is a script, or empty
	requestHas   = 3 // digests; the answer has a 1 or a 0 for each
	requestFlush = 4 // a time; no answer
	requestKill  = 5 // the answer is 1 if a script was killed, else 0
	requestTime  = 6 // the answer is a time

	requestKillFunctions = 7 // like requestKill

	timeSize = 8

	// peerTimeout is how long a client waits for a node that is connected and does not answer.
	peerTimeout = time.Second
)

var errMalformed = errors.New("malformed message about scripts")

func appendBool(b []byte, yes bool) []byte {
	if yes {
		return append(b, 1)
	}
	return append(b, 0)
}

func (c cached) append(b []byte) []byte {
	return append(appendBool(binary.BigEndian.AppendUint64(b, c.added), c.loaded), c.script.text...)
}

func flushRequest(at uint64) []byte { return binary.BigEndian.AppendUint64([]byte{requestFlush}, at) }

// receive caches a script of another node.
func (e *Engine) receive(b []byte) (cached, error) {
	if len(b) <= timeSize {
		return cached{}, errMalformed
	}
	return e.add(b[timeSize+1:], binary.BigEndian.Uint64(b), b[timeSize] == 1)
}

// Serve answers a request of another node.
func (e *Engine) Serve(ctx context.Context, request []byte) (answer []byte, err error) {
	if len(request) == 0 {
		return nil, errMalformed
	}
	switch kind, body := request[0], request[1:]; {
	case kind == requestAdd:
		_, err = e.receive(body)
	case kind == requestGet && len(body) == len(Digest{}):
		if c := e.cache.get(Digest(body)); c.script != nil {
			answer = c.append(nil)
		}
	case kind == requestHas && len(body)%len(Digest{}) == 0:
		for d := range slices.Chunk(body, len(Digest{})) {
			answer = appendBool(answer, e.Cached(Digest(d)) != nil)
		}
	case kind == requestFlush && len(body) == timeSize:
		e.cache.flush(binary.BigEndian.Uint64(body))
	case kind == requestKill, kind == requestKillFunctions:
		answer = appendBool(nil, e.detached.kill(ctx, kind == requestKillFunctions))
	case kind == requestTime:
		answer = binary.BigEndian.AppendUint64(nil, e.cache.now())
	default:
		err = errMalformed
	}
	return answer, err
}

// Greet returns the requests that tell a node which has connected what it may have missed.
func (e *Engine) Greet() iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		flushed, loaded := e.cache.shared()
		more := flushed == 0 || yield(flushRequest(flushed))
		for _, c := range loaded {
			more = more && yield(c.append([]byte{requestAdd}))
		}
	}
}

// ask passes the answers of the other nodes to each, until that returns false.
func (e *Engine) ask(ctx context.Context, request []byte, each func(answer []byte) (more bool)) {
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	if e.options.Peers != nil {
		e.options.Peers(ctx, request)(each)
	}
}

func (e *Engine) tell(ctx context.Context, request []byte) {
	e.ask(ctx, request, func([]byte) bool { return true })
}

// Load is Compile on all nodes.
func (e *Engine) Load(ctx context.Context, text []byte) (*Script, error) {
	c, err := e.add(text, e.cache.now(), true)
	if err == nil {
		e.tell(ctx, c.append([]byte{requestAdd}))
	}
	return c.script, err
}

// Fetch returns a script that another node has, or nil.
func (e *Engine) Fetch(ctx context.Context, d Digest) (script *Script) {
	e.ask(ctx, append([]byte{requestGet}, d[:]...), func(answer []byte) bool {
		_, _ = e.receive(answer) // an empty answer adds nothing
		script = e.Cached(d)
		return script == nil
	})
	return script
}

// Exist reports for each digest whether any node has the script.
func (e *Engine) Exist(ctx context.Context, digests []Digest) []bool {
	found, request := make([]bool, len(digests)), []byte{requestHas}
	for i, d := range digests {
		found[i], request = e.Cached(d) != nil, append(request, d[:]...)
	}
	if slices.Contains(found, false) {
		e.ask(ctx, request, func(answer []byte) bool {
			for i := range min(len(answer), len(found)) {
				found[i] = found[i] || answer[i] == 1
			}
			return slices.Contains(found, false)
		})
	}
	return found
}

// Flush empties the caches of all nodes.
func (e *Engine) Flush(ctx context.Context) {
	now := e.cache.now()
	e.ask(ctx, []byte{requestTime}, func(answer []byte) bool { // another clock may be ahead
		if len(answer) == timeSize {
			now = max(now, binary.BigEndian.Uint64(answer))
		}
		return true
	})
	e.cache.flush(now)
	e.tell(ctx, flushRequest(now))
}

// Kill stops the long-running scripts and functions of all nodes, and reports whether there were any.
func (e *Engine) Kill(ctx context.Context) bool { return e.kill(ctx, requestKill) }

// KillFunctions is Kill for functions alone.
func (e *Engine) KillFunctions(ctx context.Context) bool { return e.kill(ctx, requestKillFunctions) }

func (e *Engine) kill(ctx context.Context, request byte) bool {
	killed := e.detached.kill(ctx, request == requestKillFunctions)
	e.ask(ctx, []byte{request}, func(answer []byte) bool {
		killed = killed || slices.Contains(answer, 1)
		return true
	})
	return killed
}
