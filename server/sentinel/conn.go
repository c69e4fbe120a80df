package sentinel

import (
	"context"
	"net"
	"slices"
	"time"

	"kvstore/resp"
)

const (
	// maxUnsent is the number of replies and messages that wait for a client. One more closes it.
	maxUnsent    = 256
	writeTimeout = 10 * time.Second
	// maxSubscriptions bounds the channels of a client, and its patterns.
	maxSubscriptions = 256
)

// conn is a client. The server's mu guards its fields.
type conn struct {
	server             *Server
	id                 int64
	name               string
	proto              uint8
	authenticated      bool
	quit               bool
	channels, patterns []string
	out                []byte // the reply that is being made
	unsent             chan []byte
	abort              context.CancelFunc
}

func (s *Server) serve(socket net.Conn) {
	ctx, abort := context.WithCancel(s.ctx)
	defer abort()
	context.AfterFunc(ctx, func() { socket.Close() })
	c := &conn{server: s, proto: 2, authenticated: s.o.Password == "", unsent: make(chan []byte, maxUnsent), abort: abort}
	written := make(chan struct{})
	go func() {
		defer close(written)
		for b := range c.unsent {
			_ = socket.SetDeadline(time.Now().Add(writeTimeout)) // Write reports a closed socket; TLS also reads
			if _, err := socket.Write(b); err != nil {
				abort()
			}
			_ = socket.SetDeadline(time.Time{})
		}
	}()
	if refusal := s.admit(c, socket.RemoteAddr()); refusal != "" {
		c.send([]byte("-" + refusal + "\r\n"))
	} else {
		c.read(socket)
	}
	s.mu.Lock()
	delete(s.conns, c)
	s.mu.Unlock()
	close(c.unsent)
	<-written
}

func (s *Server) admit(c *conn, from net.Addr) (refusal string) {
	if refusal := s.o.Refuse(from); refusal != "" {
		return refusal
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.conns) >= maxClients {
		return resp.ErrTextMaxClients
	}
	s.lastConn++
	c.id, s.conns[c] = s.lastConn, true
	return ""
}

// read runs commands until the connection ends.
func (c *conn) read(socket net.Conn) {
	guard := resp.NewGuard(resp.Limits{Args: maxSubscriptions, Bulk: 4 << 10, Frame: 64 << 10}, false)
	for in := []byte(nil); !c.quit; {
		in = slices.Grow(in, 1<<10)
		n, err := socket.Read(in[len(in):cap(in)])
		if err != nil {
			return
		}
		in = in[:len(in)+n]
		c.server.mu.Lock()
		for n > 0 && !c.quit {
			var args [][]byte
			if args, n, err = guard.Next(in, nil); err != nil {
				c.out, c.quit = resp.AppendProtocolError(c.out, err), true
			} else if in = in[n:]; len(args) > 0 {
				c.run(args)
			}
		}
		c.send(c.out)
		c.out = nil
		c.server.mu.Unlock()
	}
}

func (c *conn) send(b []byte) {
	if len(b) == 0 {
		return
	}
	select {
	case c.unsent <- b:
	default:
		c.abort()
	}
}

func (c *conn) push(out []byte, n int, words ...string) []byte {
	out = resp.AppendPushHeader(out, c.proto, n)
	for _, word := range words {
		out = resp.AppendBulk(out, []byte(word))
	}
	return out
}

func (c *conn) publish(channel, message string) {
	var out []byte
	if slices.Contains(c.channels, channel) {
		out = c.push(out, 3, "message", channel, message)
	}
	for _, pattern := range c.patterns {
		if resp.Match([]byte(pattern), []byte(channel)) {
			out = c.push(out, 4, "pmessage", pattern, channel, message)
		}
	}
	c.send(out)
}
