package client

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"iter"
	"net"
	"strconv"
	"strings"
	"time"

	"kvstore/resp"
)

const (
	dialTimeout = 5 * time.Second
	// silence is how long a server may send nothing while a reply is due. It is Redis's repl-timeout.
	silence = time.Minute
)

// Conn is a connection to a server. After an error that is no Error, the caller must close it.
type Conn struct {
	Reader
	// BeforeExchange, unless nil, sees the commands of Exchange. After its error they are not sent.
	BeforeExchange func(*Commands) error

	socket net.Conn
	forget func() bool
}

// Dial connects and logs in. The end of ctx closes the connection.
func Dial(ctx context.Context, a Address) (*Conn, error) {
	network, plain := "tcp", &net.Dialer{Timeout: dialTimeout}
	if strings.HasPrefix(a.Host, "/") {
		network = "unix"
	}
	dial := plain.DialContext
	if a.TLS != nil {
		dial = (&tls.Dialer{NetDialer: plain, Config: a.TLS}).DialContext
	}
	socket, err := dial(ctx, network, a.Host)
	if err != nil {
		return nil, err
	}
	c := &Conn{socket: socket, forget: context.AfterFunc(ctx, func() { socket.Close() })}
	c.From = patient{socket}
	switch {
	case a.User != "":
		_, err = c.Do("AUTH", a.User, a.Password)
	case a.Password != "":
		_, err = c.Do("AUTH", a.Password)
	}
	if err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// patient gives each read of a socket its own timeout.
type patient struct{ net.Conn }

func (p patient) Read(b []byte) (int, error) {
	_ = p.SetReadDeadline(time.Now().Add(silence)) // Read reports a closed socket
	return p.Conn.Read(b)
}

// Close closes the connection. c may be nil. Any goroutine may call it.
func (c *Conn) Close() {
	if c != nil {
		c.forget()
		c.socket.Close()
	}
}

// Send sends a command, and reads no reply. It may run beside the goroutine that reads.
func (c *Conn) Send(args ...string) error {
	_, err := c.socket.Write(resp.AppendBulkArray(nil, args...))
	return err
}

// Do sends a command and reads its reply. A reply that is an error becomes an Error.
func (c *Conn) Do(args ...string) (Reply, error) {
	if err := c.Send(args...); err != nil {
		return Reply{}, err
	}
	r, err := c.Reply()
	return r, cmp.Or(err, r.Err())
}

// Exchange sends commands while it reads their replies. After an error it closes the connection.
func (c *Conn) Exchange(commands *Commands, fn func(i int, r Reply)) (err error) {
	if c.BeforeExchange != nil {
		if err := c.BeforeExchange(commands); err != nil {
			c.Close()
			return err
		}
	}
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		_, _ = c.socket.Write(commands.Bytes) // the replies then fail too
	}()
	for i := 0; i < commands.N && err == nil; i++ {
		var r Reply
		if r, err = c.Reply(); err == nil {
			fn(i, r)
		}
	}
	if err != nil {
		c.Close()
	}
	<-sent
	return err
}

// All is Exchange for callers that need all replies at once.
func (c *Conn) All(commands *Commands) ([]Reply, error) {
	replies := make([]Reply, commands.N)
	return replies, c.Exchange(commands, func(i int, r Reply) { replies[i] = r })
}

// Each sends a command whose reply is an array of any length, and calls fn for each item.
func (c *Conn) Each(fn func(item []byte), args ...string) error {
	if err := c.Send(args...); err != nil {
		return err
	}
	head, err := c.head()
	if err = cmp.Or(err, head.Err()); err != nil {
		return err
	}
	if head.Kind != '*' {
		return fmt.Errorf("%s: the reply is no array", args[0])
	}
	for range head.Int {
		item, err := c.head()
		if err != nil {
			return err
		}
		fn(item.Text)
	}
	return nil
}

// Info returns the fields of some sections of INFO, or of the default ones.
func (c *Conn) Info(sections ...string) (map[string]string, error) {
	r, err := c.Do(append([]string{"INFO"}, sections...)...)
	return r.Fields(), err
}

// Commands are encoded commands.
type Commands struct {
	Bytes []byte
	N     int
}

// Begin begins a command. The caller adds that many more arguments.
func (c *Commands) Begin(name string, more int) *Commands {
	c.N++
	c.header('*', 1+more)
	return c.Word(name)
}

// Names yields the name of each command.
func (c *Commands) Names() iter.Seq[string] {
	return func(yield func(string) bool) {
		rest := c.Bytes
		header := func() (n int) {
			var line []byte
			line, rest, _ = bytes.Cut(rest, []byte("\r\n"))
			n, _ = strconv.Atoi(string(line[1:])) // this type has written it
			return n
		}
		for len(rest) > 0 {
			for i := range header() {
				size := header()
				if i == 0 && !yield(string(rest[:size])) {
					return
				}
				rest = rest[size+len("\r\n"):]
			}
		}
	}
}

func (c *Commands) header(kind byte, n int) {
	if n < 10 {
		c.Bytes = append(c.Bytes, kind, '0'+byte(n), '\r', '\n')
	} else {
		c.Bytes = append(strconv.AppendInt(append(c.Bytes, kind), int64(n), 10), '\r', '\n')
	}
}

// Arg adds an argument.
func (c *Commands) Arg(b []byte) *Commands {
	c.header('$', len(b))
	c.Bytes = append(append(c.Bytes, b...), '\r', '\n')
	return c
}

// Word is Arg for a string.
func (c *Commands) Word(s string) *Commands {
	c.header('$', len(s))
	c.Bytes = append(append(c.Bytes, s...), '\r', '\n')
	return c
}

// Int is Arg for a number.
func (c *Commands) Int(n int64) *Commands {
	var room [20]byte
	return c.Arg(strconv.AppendInt(room[:0], n, 10))
}

// Add adds a whole command.
func (c *Commands) Add(args [][]byte) {
	c.N++
	c.header('*', len(args))
	for _, a := range args {
		c.Arg(a)
	}
}

// Reset removes all commands.
func (c *Commands) Reset() { c.Bytes, c.N = c.Bytes[:0], 0 }
