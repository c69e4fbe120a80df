package resp

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/tidwall/redcon"
)

// Limits bounds the commands that a Guard accepts. Zero fields mean the defaults below.
type Limits struct {
	Args  int // arguments of one command
	Bulk  int // bytes of one argument
	Frame int // bytes of one command, including length lines and line ends
}

// The default limits follow Redis, as do those for a client that has not authenticated.
// DefaultMaxFrame is the largest size of a client's query buffer in Redis. Redis 7 accepts any
// number of arguments that fits there. DefaultMaxArgs is lower, because each argument takes 24
// bytes while the command runs: 400 MB in all.
const (
	DefaultMaxArgs  = 1 << 24
	DefaultMaxBulk  = 512 << 20
	DefaultMaxFrame = 1 << 30

	UnauthenticatedMaxArgs = 10
	UnauthenticatedMaxBulk = 16 << 10
)

// maxLine limits an inline command and a length line, like Redis's PROTO_INLINE_MAX_SIZE.
const maxLine = 64 << 10

// withDefaults replaces zero fields by the defaults.
func (l Limits) withDefaults() Limits {
	if l.Args == 0 {
		l.Args = DefaultMaxArgs
	}
	if l.Bulk == 0 {
		l.Bulk = DefaultMaxBulk
	}
	if l.Frame == 0 {
		l.Frame = max(DefaultMaxFrame, l.Bulk+maxLine)
	}
	return l
}

// Guard splits the input of a connection into commands and enforces Limits. A command has one of
// two forms:
//
//	*2\r\n$3\r\nGET\r\n$1\r\nk\r\n     an array of bulk strings
//	GET k\r\n                          inline: words, quoted as in Redis
//
// A command that arrives in one read is measured and parsed in one pass. For a partial command the
// guard remembers its position and continues there. So input that arrives byte by byte costs linear
// time. The guard rejects a length over a limit as soon as it has read it, before the data arrives.
type Guard struct {
	limits          Limits
	unauthenticated bool

	// The state of a partial command. Positions are relative to its beginning.
	partial   bool
	pos       int // start of the next line
	scanned   int // in[pos:scanned] holds no line end
	remaining int // number of bulk strings left to read
	minSize   int // lower bound of the command's size, from the lengths read so far
}

// MinSize returns a lower bound for the size of the partial command that Next has found.
func (g *Guard) MinSize() int { return g.minSize }

// NewGuard returns a guard. unauthenticated selects the limits for an unauthenticated client.
func NewGuard(l Limits, unauthenticated bool) Guard {
	return Guard{limits: l.withDefaults(), unauthenticated: unauthenticated}
}

// Fresh returns a guard with the same limits that has seen no input.
func (g *Guard) Fresh() Guard { return Guard{limits: g.limits, unauthenticated: g.unauthenticated} }

// SetAuthenticated lifts the limits for unauthenticated clients.
func (g *Guard) SetAuthenticated() { g.unauthenticated = false }

// IsAuthenticated reports whether the limits for clients that have not logged in are lifted.
func (g *Guard) IsAuthenticated() bool { return !g.unauthenticated }

// Next parses the first command of in and appends its arguments to args. The arguments alias in. n
// is the size of the command.
//
// If the command is partial, n is 0 and the caller must repeat the call with the same bytes and
// more after them. An empty command, such as an empty line, has a positive n and no arguments.
// After an error the guard must not be used again.
func (g *Guard) Next(in []byte, args [][]byte) (_ [][]byte, n int, err error) {
	if len(in) == 0 {
		return args, 0, nil
	}
	if in[0] != '*' {
		return g.inline(in, args)
	}
	first := !g.partial
	if first {
		g.pos, g.scanned, g.remaining = 0, 0, 0
		count, ok, err := g.readLength(in, "invalid multibulk length", "too big mbulk count string")
		if err != nil || !ok {
			return args, 0, err
		}
		if err := g.checkCount(count); err != nil {
			return args, 0, err
		}
		if count <= 0 {
			return args, g.pos, nil
		}
		g.partial, g.remaining = true, int(count)
	}
	from := len(args)
	args, ok, err := g.readBulks(in, args, first)
	if err != nil || !ok {
		return args[:from], 0, err
	}
	n, g.partial = g.pos, false
	if !first {
		// Next only measured the earlier pieces. The command is complete now, so parse it.
		_, args, _, _, err = redcon.ReadNextCommand(in[:n], args[from:])
	}
	return args, n, err
}

// readBulks reads the remaining bulk strings of a command. It appends them to args if collect is
// true, which requires that the command has arrived in one piece.
func (g *Guard) readBulks(in []byte, args [][]byte, collect bool) (_ [][]byte, ok bool, err error) {
	for ; g.remaining > 0; g.remaining-- {
		if g.pos >= len(in) {
			return args, false, nil
		}
		if in[g.pos] != '$' {
			return args, false, &ProtocolError{fmt.Sprintf("expected '$', got '%c'", in[g.pos])}
		}
		begin := g.pos
		size, ok, err := g.readLength(in, "invalid bulk length", "too big bulk count string")
		if err != nil || !ok {
			return args, false, err
		}
		if err := g.checkBulk(size); err != nil {
			return args, false, err
		}
		end := g.pos + int(size)
		if end+2 > len(in) {
			g.pos, g.scanned, g.minSize = begin, g.pos-2, end+2
			return args, false, nil
		}
		if in[end] != '\r' || in[end+1] != '\n' {
			return args, false, &ProtocolError{"invalid bulk length"}
		}
		if collect {
			if len(args) == cap(args) {
				args = slices.Grow(args, min(g.remaining, trustedCount))
			}
			args = append(args, in[g.pos:end:end])
		}
		g.pos, g.scanned = end+2, end+2
	}
	return args, true, nil
}

// trustedCount is how many announced arguments get memory before they have arrived.
const trustedCount = 64

// readLength parses the line at g.pos, a type byte and a number, and moves g.pos past it.
func (g *Guard) readLength(in []byte, invalid, tooLong string) (n int64, ok bool, err error) {
	i := g.pos + 1
	for i < len(in) && in[i]-'0' <= 9 && i-g.pos <= 10 {
		n = n*10 + int64(in[i]-'0')
		i++
	}
	if i+1 < len(in) && in[i] == '\r' && in[i+1] == '\n' && i > g.pos+1 && (in[g.pos+1] != '0' || i == g.pos+2) {
		g.pos, g.scanned = i+2, i+2
		return n, true, nil
	}
	// The slow path: a partial line, a negative number or an invalid one.
	from := max(g.scanned, g.pos)
	cr := bytes.IndexByte(in[from:], '\r')
	if cr < 0 || from+cr+1 == len(in) {
		if len(in)-g.pos > maxLine {
			return 0, false, &ProtocolError{tooLong}
		}
		g.scanned = len(in)
		if cr >= 0 {
			g.scanned--
		}
		return 0, false, nil
	}
	end := from + cr
	n, ok = ParseInt64(in[g.pos+1 : end])
	if !ok || in[end+1] != '\n' {
		return 0, false, &ProtocolError{invalid}
	}
	g.pos, g.scanned = end+2, end+2
	return n, true, nil
}

func (g *Guard) checkCount(n int64) error {
	if g.unauthenticated && n > UnauthenticatedMaxArgs {
		return &ProtocolError{"unauthenticated multibulk length"}
	}
	if n > int64(g.limits.Args) {
		return &ProtocolError{"invalid multibulk length"}
	}
	return nil
}

func (g *Guard) checkBulk(n int64) error {
	if n < 0 || n > int64(g.limits.Bulk) {
		return &ProtocolError{"invalid bulk length"}
	}
	if g.unauthenticated && n > UnauthenticatedMaxBulk {
		return &ProtocolError{"unauthenticated bulk length"}
	}
	if int64(g.pos)+n > int64(g.limits.Frame) {
		return &ProtocolError{"too big request"}
	}
	return nil
}

// inline parses a command in the inline form.
func (g *Guard) inline(in []byte, args [][]byte) (_ [][]byte, n int, err error) {
	from := 0
	if g.partial {
		from = g.scanned
	}
	end := bytes.IndexByte(in[from:], '\n')
	if end < 0 && len(in) > maxLine || end >= 0 && from+end > maxLine {
		return args, 0, &ProtocolError{"too big inline request"}
	}
	if end < 0 {
		g.partial, g.scanned = true, len(in)
		return args, 0, nil
	}
	g.partial = false
	end += from
	args, ok := splitWords(args, bytes.TrimSuffix(in[:end], []byte{'\r'}))
	if !ok {
		return args, 0, &ProtocolError{"unbalanced quotes in request"}
	}
	return args, end + 1, nil
}
