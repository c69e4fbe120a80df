package command

import (
	"bytes"
	"cmp"
	"math"
	"slices"
	"time"

	"kvstore/cluster/op"
	"kvstore/resp"
)

// Pop is a parsed call of a blocking command. The command without its first letter, such as LPOP,
// takes the elements.
type Pop struct {
	Keys    [][]byte      // on which it waits, in the order of preference
	Timeout time.Duration // 0: none
	Sorted  bool          // the keys are sorted sets, not lists
	Least   int           // the elements that a key must have; above 1 only for BLMOVEM EXACTLY

	// Read is set for XREAD and XREADGROUP. They remove nothing, and most methods of Pop are not for them.
	Read *StreamRead

	form popForm
	args [][]byte
}

// PopPatience bounds the retry of a strict pop, whose item is lost if that fails. It covers the restart of a node.
const PopPatience = 10 * time.Second

// popForm is the syntax of a blocking command.
type popForm uint8

const (
	popsOne       popForm = iota // key… timeout
	popsMany                     // timeout numkeys key… end [COUNT count]
	popMoves                     // source destination [end end] timeout
	popMovesBatch                // source destination end end timeout [options of LMOVEM]
)

// batchTimeout is the position of the timeout of popMovesBatch.
const batchTimeout = 5

// parse parses the arguments. It returns the error, or "".
func (p *Pop) parse() string {
	last := len(p.args) - 1
	switch p.form {
	case popsMany:
		if text := p.parseMany(); text != "" {
			return text
		}
		return p.parseTimeout(p.args[1])
	case popMovesBatch:
		m, text := parseBatchMove(p.args[3:batchTimeout], p.args[batchTimeout+1:])
		p.Keys, p.Least = p.args[1:2], m.least
		return cmp.Or(text, p.parseTimeout(p.args[batchTimeout]))
	case popMoves:
		if p.Keys = p.args[1:2]; last > 3 && !(p.isEnd(p.args[3]) && p.isEnd(p.args[4])) {
			return resp.ErrTextSyntax
		}
	default:
		p.Keys = p.args[1:last]
	}
	return p.parseTimeout(p.args[last])
}

func (p *Pop) isEnd(word []byte) bool {
	if p.Sorted {
		return equalFold(word, "min") || equalFold(word, "max")
	}
	return equalFold(word, "left") || equalFold(word, "right")
}

func (p *Pop) parseMany() string {
	n, ok := resp.ParseInt64(p.args[2])
	rest := p.args[3:]
	switch {
	case !ok || n < 1:
		return "ERR numkeys should be greater than 0"
	case n >= int64(len(rest)) || !p.isEnd(rest[n]):
		return resp.ErrTextSyntax
	}
	if p.Keys, rest = rest[:n], rest[n+1:]; len(rest) >= 2 && equalFold(rest[0], "count") {
		if count, ok := resp.ParseInt64(rest[1]); !ok || count < 1 {
			return "ERR count should be greater than 0"
		}
		rest = rest[2:]
	}
	if len(rest) > 0 {
		return resp.ErrTextSyntax
	}
	return ""
}

// parseTimeout parses seconds, and rounds them up to milliseconds.
func (p *Pop) parseTimeout(arg []byte) string {
	seconds, ok := resp.ParseDouble(arg)
	millis := math.Ceil(seconds * 1000)
	switch {
	case !ok:
		return "ERR timeout is not a float or out of range"
	case millis < 0:
		return "ERR timeout is negative"
	case millis >= float64(math.MaxInt64-time.Now().UnixMilli()):
		return "ERR timeout is out of range"
	}
	p.Timeout = time.Duration(min(int64(millis), maxClientAge.Milliseconds())) * time.Millisecond
	return ""
}

// Length returns the operation that replies with the number of elements of a list or sorted set.
func (t *Table) Length(sorted bool) *op.Op {
	if sorted {
		return t.Lookup([]byte("zcard")).Op
	}
	return t.Lookup([]byte("llen")).Op
}

// Destination returns the list to which the call moves items, if it does.
func (p *Pop) Destination() (key []byte, moves bool) {
	if !p.moves() {
		return nil, false
	}
	return p.args[2], true
}

func (p *Pop) moves() bool { return p.form == popMoves || p.form == popMovesBatch }

// Only returns a call that takes from Keys[i] alone.
func (p *Pop) Only(i int) [][]byte {
	switch p.form {
	case popsOne:
		return [][]byte{p.args[0], p.Keys[i], p.args[len(p.args)-1]}
	case popsMany:
		return append([][]byte{p.args[0], p.args[1], []byte("1"), p.Keys[i]}, p.args[3+len(p.Keys):]...)
	}
	return p.args
}

// HasRemoved reports whether a reply has elements that no key holds any more.
func (p *Pop) HasRemoved(reply []byte) bool {
	return !p.moves() && bytes.HasPrefix(reply, []byte("*")) && !IsNull(reply)
}

// IsNull reports whether a reply is a null value or a null array.
func IsNull(reply []byte) bool {
	return string(reply) == "_\r\n" || string(reply) == "$-1\r\n" || string(reply) == "*-1\r\n"
}

// take takes elements without waiting.
func (p *Pop) take(c *Ctx) {
	plain := [][]byte{p.args[0][1:]}
	switch p.form {
	case popsMany:
		c.Out, c.Err = c.Tx.Call(c.Out, slices.Concat(plain, p.args[2:])...)
	case popMoves:
		c.Out, c.Err = c.Tx.Call(c.Out, slices.Concat(plain, p.args[1:len(p.args)-1])...)
	case popMovesBatch:
		c.Out, c.Err = c.Tx.Call(c.Out, slices.Concat(plain, p.args[1:batchTimeout], p.args[batchTimeout+1:])...)
	default:
		p.takeOne(c, plain[0])
	}
}

// takeOne replies with the first key that has an element, and with the reply of plain for it.
func (p *Pop) takeOne(c *Ctx, plain []byte) {
	for _, key := range p.Keys {
		reply, err := c.Tx.Call(nil, plain, key)
		switch {
		case err != nil:
			c.Err = err
		case IsNull(reply), string(reply) == "*0\r\n":
			continue
		case reply[0] == '-':
		case p.Sorted:
			c.Array(3)
			c.Bulk(key)
			reply = bytes.TrimPrefix(reply, []byte("*2\r\n"))
		default:
			c.Array(2)
			c.Bulk(key)
		}
		c.Out = append(c.Out, reply...)
		return
	}
	c.Out = resp.AppendNullArray(c.Out, c.Session.Proto)
}

func runClientUnblock(c *Ctx) {
	id, ok := resp.ParseInt64(c.Args[2])
	withError := len(c.Args) == 4 && equalFold(c.Args[3], "error")
	switch {
	case len(c.Args) > 4:
		c.errorAbout("ERR unknown subcommand or wrong number of arguments for '", c.Args[1], "'. Try CLIENT HELP.")
	case len(c.Args) == 4 && !withError && !equalFold(c.Args[3], "timeout"):
		c.Error("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR")
	case !ok:
		c.Error(resp.ErrTextNotInteger)
	default:
		c.Bool(c.Env.Clients.Unblock(uint64(id), withError) || len(c.Answers) > 0)
	}
}
