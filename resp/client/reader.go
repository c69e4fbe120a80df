package client

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"

	"kvstore/resp"
)

const (
	readSize = 64 << 10
	maxLine  = 1 << 20
	maxDepth = 16
)

// ErrProtocol is wrapped by the errors about bytes that are not RESP.
var ErrProtocol = errors.New("not the protocol of Redis")

// Reader reads replies or commands. Its memory grows with the bytes that arrive, not with the lengths
// that they announce. After io.EOF it can go on if From has more.
type Reader struct {
	From   io.Reader
	Offset int64 // counts the bytes that were taken

	rest  []byte // its spare capacity takes the next read
	guard *resp.Guard
}

// fill reads at least one byte.
func (r *Reader) fill() error {
	if len(r.rest) == cap(r.rest) {
		r.rest = append(make([]byte, 0, len(r.rest)+max(readSize, len(r.rest)/2)), r.rest...)
	}
	n, err := io.ReadAtLeast(r.From, r.rest[len(r.rest):cap(r.rest)], 1)
	r.rest = r.rest[:len(r.rest)+n]
	return err
}

func (r *Reader) take(n int) (b []byte) {
	b, r.rest = r.rest[:n:n], r.rest[n:]
	r.Offset += int64(n)
	return b
}

// Buffered returns the number of bytes that were read and not taken.
func (r *Reader) Buffered() int { return len(r.rest) }

// Read implements io.Reader.
func (r *Reader) Read(b []byte) (int, error) {
	if len(r.rest) == 0 {
		if err := r.fill(); err != nil {
			return 0, err
		}
	}
	return copy(b, r.take(min(len(b), len(r.rest)))), nil
}

// line returns the next line that is not empty. A master sends empty ones while it prepares a snapshot.
func (r *Reader) line() ([]byte, error) {
	for {
		if end := bytes.IndexByte(r.rest, '\n'); end >= 0 {
			if line := bytes.TrimSuffix(r.take(end + 1)[:end], []byte("\r")); len(line) > 0 {
				return line, nil
			}
		} else if len(r.rest) > maxLine {
			return nil, fmt.Errorf("%w: a line has no end", ErrProtocol)
		} else if err := r.fill(); err != nil {
			return nil, err
		}
	}
}

// Command returns the next command. It skips the annotations of an append-only file.
func (r *Reader) Command() (args [][]byte, err error) {
	if r.guard == nil {
		r.guard = new(resp.NewGuard(resp.Limits{}, false))
	}
	for len(args) == 0 && err == nil {
		n := 0
		switch {
		case len(r.rest) == 0:
		case r.rest[0] == '#' || r.rest[0] == '\n':
			n = bytes.IndexByte(r.rest, '\n') + 1
		case r.rest[0] != '*':
			return nil, fmt.Errorf("%w: a command cannot begin with %q", ErrProtocol, r.rest[0])
		default:
			if args, n, err = r.guard.Next(r.rest, make([][]byte, 0, 5)); err != nil {
				return nil, fmt.Errorf("%w: %w", ErrProtocol, err)
			}
		}
		if r.take(n); n == 0 {
			err = r.fill()
		}
	}
	return args, err
}

// Reply is a reply of RESP2.
type Reply struct {
	Kind  byte // its first byte, or 0 for null
	Int   int64
	Text  []byte
	Items []Reply
}

// Error is a reply that is an error.
type Error string

func (e Error) Error() string { return string(e) }

// Code returns the first word of the error.
func (e Error) Code() string { code, _, _ := strings.Cut(string(e), " "); return code }

// Err returns the error that the reply is, or the first one that it holds, or nil.
func (r Reply) Err() error {
	if r.Kind == '-' {
		return Error(r.Text)
	}
	for _, item := range r.Items {
		if err := item.Err(); err != nil {
			return err
		}
	}
	return nil
}

// Item returns an item of an array, or null.
func (r Reply) Item(i int) Reply {
	if i < len(r.Items) {
		return r.Items[i]
	}
	return Reply{}
}

// Field returns the item behind a name in an array of names and values, or null.
func (r Reply) Field(name string) Reply {
	for i := 0; i < len(r.Items); i += 2 {
		if string(r.Items[i].Text) == name {
			return r.Item(i + 1)
		}
	}
	return Reply{}
}

// Fields reads the reply of INFO.
func (r Reply) Fields() map[string]string {
	fields := map[string]string{}
	for line := range strings.Lines(string(r.Text)) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), ":"); ok {
			fields[name] = value
		}
	}
	return fields
}

// Reply reads a reply.
func (r *Reader) Reply() (Reply, error) { return r.nested(0) }

func (r *Reader) nested(depth int) (Reply, error) {
	reply, err := r.head()
	if depth > maxDepth {
		return reply, fmt.Errorf("%w: arrays are nested too deeply", ErrProtocol)
	}
	for err == nil && reply.Kind == '*' && int64(len(reply.Items)) < reply.Int {
		var item Reply
		item, err = r.nested(depth + 1)
		reply.Items = append(reply.Items, item)
	}
	return reply, err
}

// head reads a reply without the items of an array. Int is their number.
func (r *Reader) head() (Reply, error) {
	line, err := r.line()
	if err != nil {
		return Reply{}, err
	}
	kind := line[0]
	if kind == '+' || kind == '-' {
		return Reply{Kind: kind, Text: line[1:]}, nil
	}
	n, ok := resp.ParseInt64(line[1:])
	switch {
	case !ok || kind != ':' && kind != '*' && kind != '$':
		return Reply{}, fmt.Errorf("%w: %.40q", ErrProtocol, line)
	case kind != ':' && n < 0:
		return Reply{}, nil
	case kind != '$':
		return Reply{Kind: kind, Int: n}, nil
	}
	for int64(len(r.rest))-2 < n {
		if err := r.fill(); err != nil {
			return Reply{}, err
		}
	}
	return Reply{Kind: kind, Text: r.take(int(n) + 2)[:n:n]}, nil
}

// Snapshot copies the file with which a server answers SYNC or PSYNC. The file follows its length, or
// it stands between two equal marks.
func (r *Reader) Snapshot(to io.Writer) error {
	line, err := r.line()
	if err != nil {
		return err
	}
	mark, marked := bytes.CutPrefix(line, []byte("$EOF:"))
	switch size, sized := resp.ParseInt64(line[1:]); {
	case line[0] == '-':
		return Error(line[1:])
	case line[0] == '$' && sized:
		_, err := io.CopyN(to, r, size)
		return err
	case !marked || len(mark) == 0:
		return fmt.Errorf("%w: %.40q", ErrProtocol, line)
	}
	for err == nil {
		if end := bytes.Index(r.rest, mark); end >= 0 {
			_, err := to.Write(r.take(end + len(mark))[:end])
			return err
		}
		_, err = to.Write(r.take(max(0, len(r.rest)-len(mark))))
		err = cmp.Or(err, r.fill())
	}
	return err
}
