package lab

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// Patience is the time limit for every expected event. It is far longer than needed, for machines
// that are busy with other tests.
const Patience = time.Minute

// Pause is the time between checks of a condition that signals no event.
const Pause = 20 * time.Millisecond

// Conn is a client connection.
type Conn struct {
	socket net.Conn
	in     *bufio.Reader
	out    []byte

	unanswered atomic.Bool // the last pipeline lacks replies
}

// Reply is a reply of a server.
type Reply struct {
	Kind  byte // the first byte of the reply: one of "+-:$*", or in RESP3 of ",_#(=%~>"
	Nil   bool
	Error bool   // Text is the whole error
	Text  string // a string, a status, an error, or the digits of an integer
	Items []Reply
}

// Is reports whether the reply is an error of a class, such as "TIMEOUT".
func (r Reply) Is(class string) bool {
	word, _, _ := strings.Cut(r.Text, " ")
	return r.Error && word == class
}

// String formats the reply with its kind. Two replies are equal if and only if their strings are.
func (r Reply) String() string {
	switch {
	case r.Nil:
		return "nil"
	case r.Kind == '$':
		return strconv.Quote(r.Text)
	case r.Kind == '*':
		return fmt.Sprint(r.Items)
	case r.Items != nil:
		return string(r.Kind) + fmt.Sprint(r.Items)
	}
	return string(r.Kind) + r.Text
}

// Dial connects within the given time. An address that begins with a slash is a Unix socket.
func Dial(address string, within time.Duration) (*Conn, error) {
	network := "tcp"
	if strings.HasPrefix(address, "/") {
		network = "unix"
	}
	socket, err := net.DialTimeout(network, address, within)
	if err != nil {
		return nil, err // it names operation and address already
	}
	return NewConn(socket), nil
}

// NewConn returns a client on a socket, which may have TLS.
func NewConn(socket net.Conn) *Conn { return &Conn{socket: socket, in: bufio.NewReader(socket)} }

// Close closes the connection. It drops commands that have not reached the server. The kernel would
// otherwise deliver them when a cut link heals, perhaps while the test reads the final state.
func (c *Conn) Close() {
	if tcp, ok := c.socket.(*net.TCPConn); ok && c.unanswered.Load() {
		_ = tcp.SetLinger(0)
	}
	_ = c.socket.Close()
}

// Do sends a command and returns the reply within the given time. After an error the connection is
// unusable, and whether the command ran is unknown.
func (c *Conn) Do(within time.Duration, args ...string) (Reply, error) {
	replies, err := c.Pipeline(within, args)
	if err != nil {
		return Reply{}, err
	}
	return replies[0], nil
}

// Pipeline sends commands in one write and returns their replies in order, within the given time.
// With an error it returns the replies that arrived before. The connection is then unusable, and
// whether the other commands ran is unknown.
func (c *Conn) Pipeline(within time.Duration, commands ...[]string) (replies []Reply, err error) {
	if err := c.socket.SetDeadline(time.Now().Add(within)); err != nil {
		return nil, err
	}
	c.unanswered.Store(true)
	c.out = c.out[:0]
	for _, args := range commands {
		c.out = AppendCommand(c.out, args...)
	}
	if _, err := c.socket.Write(c.out); err != nil {
		return nil, err
	}
	for range commands {
		r, err := ReadReply(c.in)
		if err != nil {
			return replies, err
		}
		replies = append(replies, r)
	}
	c.unanswered.Store(false)
	return replies, nil
}

// Receive returns the next reply or pushed message within the given time.
func (c *Conn) Receive(within time.Duration) (Reply, error) {
	if err := c.socket.SetDeadline(time.Now().Add(within)); err != nil {
		return Reply{}, err
	}
	return ReadReply(c.in)
}

// AppendCommand appends a command in RESP.
func AppendCommand(b []byte, args ...string) []byte {
	b = appendLength(b, '*', len(args))
	for _, a := range args {
		b = append(appendLength(b, '$', len(a)), a...)
		b = append(b, "\r\n"...)
	}
	return b
}

func appendLength(b []byte, kind byte, length int) []byte {
	b = strconv.AppendInt(append(b, kind), int64(length), 10)
	return append(b, "\r\n"...)
}

// ReadReply reads a reply or pushed message. It shares no code with the product, which it checks.
func ReadReply(in *bufio.Reader) (Reply, error) {
	line, err := in.ReadString('\n')
	if err != nil {
		return Reply{}, err
	}
	text := strings.TrimSuffix(line[1:], "\r\n")
	switch line[0] {
	case '_':
		return Reply{Kind: '_', Nil: true}, nil
	case '+', ':', ',', '#', '(':
		return Reply{Kind: line[0], Text: text}, nil
	case '-':
		return Reply{Kind: '-', Error: true, Text: text}, nil
	}
	size, err := strconv.Atoi(text)
	switch {
	case err != nil || size < -1 || !strings.Contains("$=*%~>", line[:1]):
		return Reply{}, fmt.Errorf("a reply of %q", line)
	case size < 0:
		return Reply{Kind: line[0], Nil: true}, nil
	case line[0] == '$', line[0] == '=':
		b := make([]byte, size+2)
		_, err := io.ReadFull(in, b)
		return Reply{Kind: line[0], Text: string(b[:size])}, err
	case line[0] == '%':
		size *= 2
	}
	r := Reply{Kind: line[0], Items: make([]Reply, size)}
	for i := range r.Items {
		if r.Items[i], err = ReadReply(in); err != nil {
			return Reply{}, err
		}
	}
	return r, nil
}
