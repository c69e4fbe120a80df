package lab

import (
	"errors"
	"time"
)

// Client is connected to one of several servers, and changes to the next one after a failure. It
// does not repeat commands.
type Client struct {
	Addresses []string
	At        int // counts the servers tried; the current one is At modulo the number of addresses
	// DialWithin and ReplyWithin limit the time of a connection attempt and of a request.
	DialWithin, ReplyWithin time.Duration
	IsSecure                bool // the servers have TLS

	conn *Conn
}

func (c *Client) String() string { return c.Addresses[c.At%len(c.Addresses)] }

// Close closes the connection, if there is one.
func (c *Client) Close() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}

func (c *Client) dial() (*Conn, error) {
	if !c.IsSecure {
		return Dial(c.String(), c.DialWithin)
	}
	socket, err := DialTLS(c.String(), c.DialWithin)
	if err != nil {
		return nil, err
	}
	return NewConn(socket), nil
}

// Do sends a command and returns the reply. It also returns an error for an error reply.
func (c *Client) Do(args ...string) (reply Reply, err error) {
	for tries := 0; c.conn == nil; tries++ {
		if c.conn, err = c.dial(); err != nil {
			if c.At++; tries == len(c.Addresses) {
				return reply, err
			}
		}
	}
	if reply, err = c.conn.Do(c.ReplyWithin, args...); err != nil {
		c.Close()
		c.At++
		return reply, err
	}
	if reply.Error {
		err = errors.New(reply.Text)
	}
	return reply, err
}
