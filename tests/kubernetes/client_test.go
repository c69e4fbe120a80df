//go:build kubernetes && linux

package kubernetes

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"time"

	"kvstore/tests/lab"
)

const (
	// connectionLife is shorter than server.stop_delay. So the client needs no retries, and each error counts.
	connectionLife = 2 * time.Second
	writeEvery     = 50 * time.Millisecond
)

// client writes through the service. Its write number n sets the key n, and raises a counter to n.
type client struct {
	machines *machines
	secure   *tls.Config // nil without TLS
	written  int
	requests int // that have succeeded beside the steps of a test
	stop     func()
}

func valueOf(n int) string { return strings.Repeat(strconv.Itoa(n)+" ", 8) }

// dial connects to an address, and logs in.
func (c *client) dial(ip string) (*lab.Conn, error) {
	socket, err := net.DialTimeout("tcp", ip+":6379", lab.Patience)
	if err != nil {
		return nil, err
	}
	if c.secure != nil {
		socket = tls.Client(socket, c.secure)
	}
	conn := lab.NewConn(socket)
	return conn, expect(conn, "OK", "AUTH", password)
}

// connect opens a connection to the service.
func (c *client) connect() (*lab.Conn, error) {
	ips := c.machines.behind("shop")
	if len(ips) == 0 {
		return nil, errors.New("the service has no endpoint")
	}
	return c.dial(ips[rand.N(len(ips))])
}

func expect(conn *lab.Conn, want string, args ...string) error {
	reply, err := conn.Do(lab.Patience, args...)
	if err != nil || reply.Text != want {
		return fmt.Errorf("%.60q: %v, %v; want %q", args, reply, err, want)
	}
	return nil
}

// use runs commands on a new connection to the service. They must succeed.
func (c *client) use(commands func(*lab.Conn) error) {
	c.machines.t.Helper()
	conn, err := c.connect()
	check(c.machines.t, err)
	defer conn.Close()
	check(c.machines.t, commands(conn))
}

// start writes until stop is called. The first error fails the test.
func (c *client) start() {
	t := c.machines.t
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	c.stop = func() {
		cancel()
		<-done
	}
	t.Cleanup(c.stop)
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			if err := c.session(ctx); err != nil && t.Context().Err() == nil {
				t.Errorf("%s the client: %v", time.Now().Format(time.TimeOnly), err)
				return
			}
		}
	}()
}

// session uses one connection. After each write it reads an earlier one.
func (c *client) session(ctx context.Context) error {
	conn, err := c.connect()
	if err != nil {
		return err
	}
	defer conn.Close()
	for end := time.Now().Add(connectionLife); time.Now().Before(end) && ctx.Err() == nil; time.Sleep(writeEvery) {
		n := c.written + 1
		key, earlier := strconv.Itoa(n), 1+rand.N(n)
		if err := errors.Join(expect(conn, "OK", "SET", key, valueOf(n)), expect(conn, key, "INCR", "writes"),
			expect(conn, valueOf(earlier), "GET", strconv.Itoa(earlier))); err != nil {
			return err
		}
		c.written, c.requests = n, c.requests+3
	}
	return nil
}

// verify reads all that the stopped client has written.
func (c *client) verify() {
	c.machines.t.Helper()
	c.use(func(conn *lab.Conn) error {
		err := expect(conn, strconv.Itoa(c.written), "GET", "writes")
		for n := 1; n <= c.written && err == nil; n++ {
			err = expect(conn, valueOf(n), "GET", strconv.Itoa(n))
		}
		return err
	})
}
