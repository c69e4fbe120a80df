package server

import (
	"bytes"

	"kvstore/resp"
)

// maxKeptArgs is the largest number of arguments whose storage a session keeps.
const maxKeptArgs = 16

// parser cuts a client's input into commands, and knows the current one.
type parser struct {
	guard resp.Guard
	args  [][]byte // of the current command; the next one reuses the storage
	size  int      // bytes of the current command
	rest  int      // bytes of input behind it
}

// next returns the first command of in. Its size is 0 if it is partial.
func (p *parser) next(in []byte) (args [][]byte, size int, err error) {
	return p.guard.Next(in, p.args[:0])
}

// begin makes a result of next the current command.
func (p *parser) begin(args [][]byte, size, rest int) {
	p.args, p.size, p.rest = args, size, rest
}

// isExec reports whether the current command is EXEC, even one with wrong arguments.
func (p *parser) isExec() bool { return len(p.args) > 0 && bytes.EqualFold(p.args[0], []byte("exec")) }

// minSize returns the size that the partial command has at least.
func (p *parser) minSize() int { return p.guard.MinSize() }

// setAuthenticated lifts the limits for clients that have not logged in.
func (p *parser) setAuthenticated() { p.guard.SetAuthenticated() }

// dropArgs clears n arguments, so that they do not keep the input in memory.
func (p *parser) dropArgs(n int) {
	if n > maxKeptArgs {
		p.args = nil
		return
	}
	clear(p.args[:min(n, cap(p.args))])
}

func (p *parser) close() { p.args = nil }
