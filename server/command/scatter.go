package command

import (
	"errors"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
	"kvstore/resp"
)

// Scatter runs one operation for each key of a command. The server creates a request per key, with
// the key and arguments from Part. It submits them in order, all at once or in batches, and
// combines their replies.
type Scatter struct {
	Op *op.Op
	// Reply is the way to combine the replies.
	Reply GatherKind
}

// reading returns the Scatter of a read.
func reading(read *op.Op, reply GatherKind) *Scatter {
	return &Scatter{Op: read, Reply: reply}
}

// GatherKind is the way to combine the replies of a Scatter command's parts.
type GatherKind uint8

// The kinds of combined replies.
const (
	GatherArray GatherKind = iota // an array of all replies, in order
	GatherSum                     // the sum of integer replies
	GatherOK                      // +OK if all parts succeeded
)

// Gathering builds the reply of a Scatter command while its parts complete.
type Gathering struct {
	Out []byte // the reply is appended to the initial content

	kind    GatherKind
	from    int // start of the reply in Out
	parts   int // number of parts of the command
	sum     int64
	wrote   bool   // a part has written, or may have written
	failure error  // the first error
	odd     []byte // the first reply that should have been an integer
}

// Begin starts the reply to a command with the given number of parts.
func (s *Scatter) Begin(out []byte, parts int) Gathering {
	g := Gathering{Out: out, kind: s.Reply, from: len(out), parts: parts}
	if g.kind == GatherArray {
		g.Out = redcon.AppendArray(out, parts)
	}
	return g
}

// Add processes the next completed parts, in the order of the keys. It returns false once a part
// has failed.
func (g *Gathering) Add(parts []*op.Request) bool {
	for _, p := range parts {
		if p.Err == nil || errors.Is(p.Err, op.ErrTimeout) {
			g.wrote = g.wrote || p.Op.Write
		}
		if g.failure == nil {
			g.failure = p.Err
		}
		if g.failure == nil {
			g.addReply(p.Out)
		}
	}
	return g.failure == nil
}

// addReply processes the reply of the next part.
func (g *Gathering) addReply(reply []byte) {
	switch g.kind {
	case GatherArray:
		g.Out = append(g.Out, reply...)
	case GatherSum:
		if n, ok := replyNumber(reply); ok {
			g.sum += n
		} else if g.odd == nil {
			g.odd = append(g.odd, reply...)
		}
	}
}

// End completes the reply and returns Out. If a part has failed but others may have written, the
// error says so. The error of the failed part alone may claim that nothing was written.
func (g *Gathering) End() []byte {
	switch {
	case g.failure != nil && g.wrote && g.parts > 1:
		return appendPartial(g.Out[:g.from], g.failure)
	case g.failure != nil:
		return AppendError(g.Out[:g.from], g.failure)
	case g.odd != nil:
		return append(g.Out, g.odd...)
	case g.kind == GatherSum:
		return redcon.AppendInt(g.Out, g.sum)
	case g.kind == GatherOK:
		return redcon.AppendOK(g.Out)
	}
	return g.Out
}

// Gather appends the reply of a command whose parts are all complete.
func (s *Scatter) Gather(out []byte, parts []*op.Request) []byte {
	g := s.Begin(out, len(parts))
	g.Add(parts)
	return g.End()
}

// Part returns the key and arguments of the i-th request, in the order of Keys. The arguments are a
// slice of the command's arguments that begins with the key. So the first argument after the key is
// Args[1].
func (s *Scatter) Part(c *Command, args [][]byte, i int) (key []byte, part [][]byte) {
	at := c.FirstKey + i*c.Step
	return args[at], args[at : at+c.Step]
}

// whole reports whether n arguments form complete groups. MSET, for example, needs pairs.
func (s *Scatter) whole(c *Command, n int) bool { return (n-c.FirstKey)%c.Step == 0 }

// appendPartial appends the error of a command that may have changed some of its keys.
func appendPartial(out []byte, err error) []byte {
	return redcon.AppendError(out, "TIMEOUT some keys may have been written: "+err.Error())
}

// replyNumber parses an integer reply.
func replyNumber(reply []byte) (int64, bool) {
	if len(reply) < 4 || reply[0] != ':' {
		return 0, false
	}
	return resp.ParseInt64(reply[1 : len(reply)-2])
}
