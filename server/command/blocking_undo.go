package command

import (
	"bytes"
	"slices"

	"kvstore/cluster/op"
	storagekey "kvstore/storage/key"

	"github.com/tidwall/redcon"
)

// Undo is the command that returns popped elements to their key. It travels between nodes:
//
//	database ‖ the command in RESP
type Undo []byte

// Undo returns the Undo for a reply for which HasRemoved holds. Items return to the end from which
// they came. A member that was added again meanwhile keeps its new score.
func (p *Pop) Undo(db uint8, reply []byte) Undo {
	words := flatten(reply)
	args := [][]byte{[]byte("rpush"), words[0]}
	switch {
	case p.Sorted:
		args = [][]byte{[]byte("zadd"), words[0], []byte("nx")}
	case equalFold(p.args[0], "blpop"), p.form == popsMany && equalFold(p.args[3+len(p.Keys)], "left"):
		args[0] = []byte("lpush")
	}
	slices.Reverse(words[1:]) // this also puts each score before its member
	args = append(args, words[1:]...)
	u := redcon.AppendArray(append(make([]byte, 0, len(reply)+32), db), len(args))
	for _, arg := range args {
		u = redcon.AppendBulk(u, arg)
	}
	return u
}

// flatten returns the strings and doubles in nested arrays, or nil if b has anything else.
func flatten(b []byte) (words [][]byte) {
	for len(b) > 0 {
		line, rest, _ := bytes.Cut(b, []byte("\r\n"))
		switch b[0] {
		case '*':
		case ',':
			words = append(words, line[1:])
		default:
			n, word := redcon.ReadNextRESP(b)
			if n == 0 || word.Type != redcon.Bulk {
				return nil
			}
			words, rest = append(words, word.Data), b[n:]
		}
		b = rest
	}
	return words
}

// Request returns the request that runs u, or nil if u is malformed.
func (u Undo) Request(t *Table) *op.Request {
	if len(u) == 0 || !storagekey.IsOfClients(u[0]) {
		return nil
	}
	args := flatten(u[1:])
	cmd := t.resolveSent(args)
	if cmd == nil || !cmd.Has(Pushes) {
		return nil
	}
	return &op.Request{Op: cmd.Op, DB: u[0], Proto: 2, Key: args[1], Args: args}
}
