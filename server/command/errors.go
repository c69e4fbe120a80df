package command

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/tidwall/redcon"

	"kvstore/cluster/op"
	"kvstore/storage/budget"
)

// clusterErrors maps errors of the cluster to error replies. The first word is the error code,
// which clients may act on. A refused write has changed nothing, so "refused" is right for reads
// and writes.
var clusterErrors = [...]struct {
	err  error
	text string
}{
	{op.ErrNoQuorum, "NOQUORUM refused: "},
	{op.ErrLevel, "NOQUORUM refused: "},
	{op.ErrTimeout, "TIMEOUT "},
	{context.DeadlineExceeded, "TIMEOUT the outcome is unknown: "},
	{context.Canceled, "TIMEOUT the outcome is unknown: "},
	{op.ErrOverloaded, "OVERLOADED refused: "},
	{op.ErrContended, "OVERLOADED refused: "},
	{op.ErrSlow, "OVERLOADED refused: "},
	{op.ErrShortage, "OVERLOADED refused: "},
	{budget.ErrShort, "OVERLOADED refused: "},
	{budget.ErrTooLarge, "OOM refused: "},
	{op.ErrFull, "MISCONF refused: "},
	{op.ErrReadOnly, "MISCONF refused: "},
	{op.ErrNotReady, "CLUSTERDOWN "},
	{op.ErrChanging, "CLUSTERDOWN refused: "},
	{op.ErrCorrupt, "CORRUPT "},
	{op.ErrTooManySiblings, "ERR "},
}

// RetryCode returns the code that makes client libraries retry after an error, with a space. It is "" unless the
// text says that the command has not run, in a word that they do not know.
func RetryCode(text string) string {
	switch code, _, _ := strings.Cut(text, " "); code {
	case "NOQUORUM":
		return "CLUSTERDOWN "
	case "OVERLOADED":
		return "TRYAGAIN "
	}
	return ""
}

type retryable struct{ error }

func (r retryable) Unwrap() error { return r.error }

// Retryable returns an error whose reply begins with its RetryCode.
func Retryable(err error) error { return retryable{err} }

// explained is an error with the state of the cluster that is its likely cause.
type explained struct {
	error
	cause string
}

func (e explained) Error() string { return e.error.Error() + "; " + e.cause }

func (e explained) Unwrap() error { return e.error }

// Explain adds the missing votes to the error of a request that has found too few replicas.
func (e *Env) Explain(err error) error {
	lacksReplicas := errors.Is(err, op.ErrNoQuorum) || errors.Is(err, op.ErrTimeout)
	if !lacksReplicas {
		return err
	}
	_, isExplained := errors.AsType[explained](err)
	if cause := e.Readiness.MissingVotes(); cause != "" && !isExplained {
		return explained{err, cause}
	}
	return err
}

// AppendError appends the error reply for a failed request. Unknown errors get the code ERR.
func AppendError(out []byte, err error) []byte {
	if op.IsInternal(err) { // every run that has to wait ends so, and its reply is dropped
		return redcon.AppendError(out, "ERR "+op.TextOf(err))
	}
	if errors.Is(err, op.ErrOldMember) { // its own text is part of the protocol between nodes
		return redcon.AppendError(out, "ERR "+op.TextOf(err)+", and kvstore cluster finalize has run")
	}
	for _, e := range clusterErrors {
		if errors.Is(err, e.err) {
			code := ""
			if _, isMarked := err.(retryable); isMarked && e.err != op.ErrLevel { // no retry can meet that level
				code = RetryCode(e.text)
			}
			return redcon.AppendError(out, printable([]byte(code+e.text+err.Error())))
		}
	}
	return redcon.AppendError(out, printable([]byte("ERR "+op.TextOf(err))))
}

// replyWrongType replies to an operation on a key that holds a value of another type than it needs.
func replyWrongType(c *op.Call) {
	c.Out = redcon.AppendError(c.Out, "WRONGTYPE Operation against a key holding the wrong kind of value")
}

// maxEcho limits how much of an invalid command an error repeats.
const maxEcho = 128

// AppendUnknownCommand appends the error for an unknown command. The error repeats the beginning of
// the command.
func AppendUnknownCommand(out []byte, args [][]byte) []byte {
	text := append([]byte("ERR unknown command '"), echo(args[0])...)
	text = append(text, "', with args beginning with: "...)
	begin := len(text)
	for _, a := range args[1:] {
		room := maxEcho - (len(text) - begin)
		if room <= 0 {
			break
		}
		text = append(text, '\'')
		text = append(text, a[:min(len(a), room)]...)
		text = append(text, "' "...)
	}
	return redcon.AppendError(out, printable(text))
}

func appendUnknownSubcommand(out []byte, c *Command, name []byte) []byte {
	text := append([]byte("ERR unknown subcommand '"), echo(name)...)
	text = append(text, "'. Try "...)
	text = append(text, upper(c.Name)...)
	return redcon.AppendError(out, printable(append(text, " HELP."...)))
}

// AppendArityError appends the error for a wrong number of arguments.
func AppendArityError(out []byte, c *Command) []byte {
	return redcon.AppendError(out, "ERR wrong number of arguments for '"+c.FullName()+"' command")
}

func echo(b []byte) []byte { return b[:min(len(b), maxEcho)] }

// printable prepares text that clients print as it is, such as errors and INFO. It replaces line
// breaks, which would end the reply, and escapes other control characters, which a terminal obeys.
func printable(text []byte) string {
	out := make([]byte, 0, len(text))
	for len(text) > 0 {
		r, size := utf8.DecodeRune(text)
		if size == 1 {
			r = rune(text[0]) // terminals without UTF-8 have control characters above 0x7f
		}
		switch {
		case r == '\r' || r == '\n':
			out = append(out, ' ')
		case unicode.IsControl(r):
			for _, b := range text[:size] {
				out = fmt.Appendf(out, `\x%02x`, b)
			}
		default:
			out = append(out, text[:size]...)
		}
		text = text[size:]
	}
	return string(out)
}
