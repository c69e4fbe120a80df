package lab

import (
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"
)

// ErrNoRedis is the error of StartRedis on a machine without Redis.
var ErrNoRedis = errors.New("redis-server is not installed: run tests/install")

// RedisCommand returns the command for a program of Redis or Valkey that writes no snapshots by
// itself. The address is host:port, or the path of a Unix socket.
func RedisCommand(program, address string, flags ...string) []string {
	listen := []string{"--port", "0", "--unixsocket", address}
	if host, port, err := net.SplitHostPort(address); err == nil {
		listen = []string{"--bind", host, "--port", port}
	}
	return slices.Concat([]string{program, "--save", ""}, listen, flags)
}

// RunRedis starts redis-server as the server's process, and returns when it answers at an address.
// After an error no process is left.
func (s *Server) RunRedis(ctx context.Context, address string, flags ...string) error {
	s.Command = RedisCommand("redis-server", address, flags...)
	if err := s.Start(); errors.Is(err, exec.ErrNotFound) {
		return ErrNoRedis
	} else if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, Patience)
	defer cancel()
	c := Client{Addresses: []string{address}, DialWithin: time.Second, ReplyWithin: time.Second}
	defer c.Close()
	err := s.Await(ctx, "it answers", func() bool {
		reply, err := c.Do("PING")
		return err == nil && reply.Text == "PONG"
	})
	if err != nil {
		s.Kill()
	}
	return err
}

// StartRedis runs Redis on a Unix socket and connects to it. stop closes the connection and ends the
// server.
func StartRedis() (conn *Conn, stop func(), err error) {
	dir, err := os.MkdirTemp("", "redis") // the path of a socket must be short
	if err != nil {
		return nil, nil, err
	}
	s, socket := &Server{Name: "redis-server", Dir: filepath.Join(dir, "data")}, filepath.Join(dir, "socket")
	remove := func() {
		s.Kill()
		os.RemoveAll(dir)
	}
	if err = s.RunRedis(context.Background(), socket); err == nil {
		conn, err = Dial(socket, Patience)
	}
	if err != nil {
		remove()
		return nil, nil, err
	}
	return conn, func() { conn.Close(); remove() }, nil
}
