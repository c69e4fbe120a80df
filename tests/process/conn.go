package process

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"kvstore/tests/lab"
)

// Conn is a client connection to a node. All its operations fail after patience.
type Conn struct {
	net.Conn
	in *bufio.Reader
	t  testing.TB
}

// Dial connects to an address. The connection is closed at the end of the test.
func Dial(t testing.TB, address string) *Conn {
	t.Helper()
	c, err := TryDial(t, address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// TryDial is like Dial, but returns the error. The caller closes the connection.
func TryDial(t testing.TB, address string) (*Conn, error) {
	c, err := net.DialTimeout("tcp", address, patience)
	if err != nil {
		return nil, err
	}
	return &Conn{Conn: c, in: bufio.NewReader(c), t: t}, nil
}

// Try sends a command and returns the reply in the format of Reply. An error concerns the
// connection, not the command.
func (c *Conn) Try(args ...string) (string, error) {
	if err := c.Raw(Encode(args...)); err != nil {
		return "", err
	}
	return c.Reply()
}

// Do is like Try, but fails the test if the connection fails.
func (c *Conn) Do(args ...string) string {
	c.t.Helper()
	got, err := c.Try(args...)
	if err != nil {
		c.t.Fatalf("%.100q: %v", args, err)
	}
	return got
}

// Expect sends a command, given as words separated by spaces, and compares the reply.
func (c *Conn) Expect(command, want string) {
	c.t.Helper()
	if got := c.Do(strings.Fields(command)...); got != want {
		c.t.Errorf("%s: %q, want %q", command, got, want)
	}
}

// ExpectPrefix is like Expect, but compares only the beginning of the reply.
func (c *Conn) ExpectPrefix(command, want string) {
	c.t.Helper()
	if got := c.Do(strings.Fields(command)...); !strings.HasPrefix(got, want) {
		c.t.Errorf("%s: %q, want %q at the beginning", command, got, want)
	}
}

// Send sends commands, each given as words separated by spaces, and reads no reply.
func (c *Conn) Send(commands ...string) {
	c.t.Helper()
	var all strings.Builder
	for _, command := range commands {
		all.WriteString(Encode(strings.Fields(command)...))
	}
	if err := c.Raw(all.String()); err != nil {
		c.t.Fatal(err)
	}
}

// Next returns the next reply or pushed message. It fails the test if none comes.
func (c *Conn) Next() string {
	c.t.Helper()
	_ = c.SetDeadline(time.Now().Add(patience)) // Reply reports a closed connection
	got, err := c.Reply()
	if err != nil {
		c.t.Fatal(err)
	}
	return got
}

// ExpectNext compares the next replies or pushed messages.
func (c *Conn) ExpectNext(want ...string) {
	c.t.Helper()
	for _, w := range want {
		if got := c.Next(); got != w {
			c.t.Fatalf("got %.100q, want %.100q", got, w)
		}
	}
}

// Raw sends bytes unchanged.
func (c *Conn) Raw(bytes string) error {
	if err := c.SetDeadline(time.Now().Add(patience)); err != nil {
		return err
	}
	_, err := io.WriteString(c, bytes)
	return err
}

// Reply reads one reply and formats it as text. A null is "(nil)", an error begins with "-", and an
// array has brackets around its elements.
func (c *Conn) Reply() (string, error) {
	r, err := lab.ReadReply(c.in)
	if err != nil {
		return "", err
	}
	return format(r)
}

// format refuses the kinds that its text would not tell from others, such as doubles and sets.
func format(r lab.Reply) (text string, err error) {
	switch {
	case r.Nil:
		return "(nil)", nil
	case r.Error:
		return "-" + r.Text, nil
	case strings.IndexByte("+:$", r.Kind) >= 0:
		return r.Text, nil
	case strings.IndexByte("*%>", r.Kind) < 0:
		return "", fmt.Errorf("a reply of %s", r)
	}
	items := make([]string, len(r.Items))
	for i, item := range r.Items {
		if items[i], err = format(item); err != nil {
			return "", err
		}
	}
	return "[" + strings.Join(items, " ") + "]", nil
}

// Closed waits until the server closes the connection, and reports whether it did.
func (c *Conn) Closed() bool {
	if err := c.SetReadDeadline(time.Now().Add(patience)); err != nil {
		return true
	}
	_, err := io.Copy(io.Discard, c.in)
	timeout, ok := err.(net.Error)
	return !ok || !timeout.Timeout()
}

// Encode encodes a command in RESP.
func Encode(args ...string) string { return string(lab.AppendCommand(nil, args...)) }
