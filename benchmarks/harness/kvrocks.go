//go:build linux

package harness

import (
	"context"
	"net"
	"os/exec"
	"path/filepath"
	"strings"

	"kvstore/tests/lab"
)

// KvrocksVersion returns for example "Kvrocks 2.14.0", or "" if the program kvrocks is not in the path.
func KvrocksVersion(ctx context.Context) string {
	out, err := exec.CommandContext(ctx, "kvrocks", "--version").Output()
	if err != nil {
		return ""
	}
	_, rest, _ := strings.Cut(string(out), "version")
	return "Kvrocks " + firstWord([]byte(rest))
}

// StartKvrocks starts one Kvrocks on the loopback interface, with a block cache as large as that of a node.
// Further arguments override its settings.
func StartKvrocks(ctx context.Context, dir string, args ...string) (s *lab.Server, address string, err error) {
	s = &lab.Server{Name: "kvrocks", Host: &lab.Host{}, Dir: filepath.Join(dir, "kvrocks")}
	addresses, err := lab.FreeAddresses(s.Host, 1)
	if err != nil {
		return nil, "", err
	}
	ip, port, _ := net.SplitHostPort(addresses[0])
	s.Command = []string{"kvrocks", "--bind", ip, "--port", port, "--dir", s.Dir, "--pidfile", filepath.Join(s.Dir, "pid"),
		"--workers", "2", "--rocksdb.block_cache_size", "256"}
	s.Command = append(s.Command, args...)
	if err := s.Start(); err != nil {
		return nil, "", err
	}
	err = s.Await(ctx, "it answers", func() bool {
		reply, err := Ask(addresses[0], "ping")
		return err == nil && reply.Text == "PONG"
	})
	if err != nil {
		s.Kill()
	}
	return s, addresses[0], err
}
