package moving

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"sync"
	"testing"

	"kvstore/resp/client"
	"kvstore/tests/need"
)

// relay returns an address that passes commands to a server. A command that begins with a key of instead is replaced.
func relay(t *testing.T, to string, instead map[string]string) string {
	return relayBy(t, to, func(args [][]byte) [][]byte {
		for old, other := range instead {
			if bytes.HasPrefix(bytes.Join(args, []byte(" ")), []byte(old)) {
				return bytes.Split([]byte(other), []byte(" "))
			}
		}
		return args
	})
}

// relayBy returns an address that passes to a server what change makes of each command.
func relayBy(t *testing.T, to string, change func(args [][]byte) [][]byte) string {
	return relayBothWays(t, to, change, func([]byte) {})
}

// relayBothWays is relayBy that also lets edit change the bytes of each packet of the server.
func relayBothWays(t *testing.T, to string, change func(args [][]byte) [][]byte, edit func(packet []byte)) string {
	socket, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	t.Cleanup(func() { socket.Close(); running.Wait() })
	pass := func(near net.Conn) {
		defer near.Close()
		far, err := net.Dial("tcp", to)
		if err != nil {
			return
		}
		defer far.Close()
		running.Go(func() { _, _ = io.Copy(near, editing{far, edit}); near.Close() })
		commands := client.Reader{From: near}
		for args, err := commands.Command(); err == nil; args, err = commands.Command() {
			var one client.Commands
			one.Add(change(args))
			_, _ = far.Write(one.Bytes) // the copy fails too
		}
	}
	running.Go(func() {
		for c, err := socket.Accept(); err == nil; c, err = socket.Accept() {
			running.Go(func() { pass(c) })
		}
	})
	return socket.Addr().String()
}

type editing struct {
	from io.Reader
	edit func([]byte)
}

func (e editing) Read(b []byte) (int, error) {
	n, err := e.from.Read(b)
	e.edit(b[:n])
	return n, err
}

// Kvrocks itself runs only in make test-moving. This server also names a version of its own, and dumps other values.
func TestDumpOfAnotherServerIsNotTrusted(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	imitate := func(s *scene) string {
		fill(s.source.conn)
		return relay(s.T, s.source.address, map[string]string{"DUMP": "DUMP 00", "INFO": "ECHO role:master\r\nredis_version:4\r\nother_version:1\r\n"})
	}
	play(t, scenes{"scan": func(s *scene) {
		s.start("--from", imitate(s), "--scan", "--accept=unchecked-commands").expect(s, 0, "safe to switch")
		expectEqual(s, s.target, s.source.conn)
	}}, scenes{"tracking": func(s *scene) {
		s.follow("--from", imitate(s), "--accept=unchecked-commands")
		s.finish().expect(s, 0, "safe to switch")
		expectEqual(s, s.target, s.source.conn)
	}}, managed...)
}

// withoutStatistics returns an address of the source at which INFO counts neither keys nor commands.
func (s *scene) withoutStatistics() string {
	return relay(s.T, s.source.address, map[string]string{"INFO keyspace": "INFO none", "INFO commandstats": "INFO none", "INFO default": "INFO none"})
}

func TestMissingStatisticsAreUnknown(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	play(t, scenes{"scan and export": func(s *scene) {
		hidden := s.withoutStatistics()
		s.source.do("MSET", "a", 1, "b", 2, "c", 3)
		s.source.do("MOVE", "c", 9)
		s.export("--to", hidden).expect(s, 1, "has keys", "--replace")
		s.start("--from", hidden, "--scan").expect(s, 1, "commands of the application are not checked", "--accept 'unchecked-commands'")
		s.start("--from", hidden, "--scan", "--accept=unchecked-commands").expect(s, 0, "comparing 3 keys", "compared 3 keys\nsafe to switch")
		expectEqual(s, s.target, s.source.conn)
		s.target.do("DEL", "a")
		s.export("--to", hidden, "--replace").expect(s, 0, "compared 2 keys")
		expectEqual(s, s.source.conn, s.target)
	}, "SELECT is ignored": func(s *scene) {
		s.source.do("MSET", "a", 1, "b", 2)
		s.start("--from", relay(s.T, s.source.address, map[string]string{"SELECT": "SELECT 0"}), "--scan").expect(s, 0, "compared 2 keys")
		expectEqual(s, s.target, s.source.conn)
	}}, scenes{"SWAPDB and a late write": func(s *scene) {
		s.source.do("SET", "k", 1, "PXAT", far)
		s.source.do("MOVE", "k", 1)
		s.source.do("SET", "k", 0, "PXAT", far)
		s.follow("--from", s.withoutStatistics(), "--accept=unchecked-commands")
		s.source.do("SWAPDB", 0, 1)
		s.finish("--pause", "0").expect(s, 0)
		expectEqual(s, s.target, s.source.conn)
		s.source.do("INCR", "k")
		s.move.expect(s, 1, "cannot see SWAPDB", `after the cut-over, which kvstore lacks: "k"`)
	}}, managed...)
}

func TestMoveTriesWhatItNeeds(t *testing.T) {
	need.Redis(t)
	t.Parallel()
	const denials = "--accept=user:default"
	deny := func(s *scene, command string) { s.source.do("ACL", "SETUSER", "default", "-"+command) }
	play(t, scenes{"fewer and fewer rights": func(s *scene) {
		fill(s.source.conn)
		writeStreams(s.source.conn)
		deny(s, "monitor")
		s.start("--check", newStreams, denials).expect(s, 0, "as a replica", "options of calls are not checked", fmt.Sprint("read a sample of ", filled+2, " keys"))
		if forks := s.source.do("INFO", "stats").Fields()["sync_full"]; forks != "0" {
			s.Errorf("the check has caused %s snapshots", forks)
		}
		deny(s, "psync")
		s.start("--check", newStreams, denials).expect(s, 0, "follows it by CLIENT TRACKING")
		deny(s, "client")
		deny(s, "dump")
		s.start("--check", newStreams, denials).expect(s, 0, "writers must be stopped")
		s.start(newStreams, denials).expect(s, 0, fmt.Sprint("compared ", filled+2, " keys"), "only if its writers are stopped")
		expectEqual(s, s.target, s.source.conn)
		deny(s, "scan")
		s.start("--check", newStreams, denials).expect(s, 1, "cannot read the source", "scan")
	}}, scenes{"a replica without DUMP": func(s *scene) {
		fill(s.source.conn)
		writeStreams(s.source.conn)
		deny(s, "dump")
		s.follow(newStreams, denials)
		s.finish().expect(s, 0, fmt.Sprint("compared ", filled+2, " keys"))
		expectEqual(s, s.target, s.source.conn)
	}, "a scan beside a writer": func(s *scene) {
		deny(s, "psync")
		deny(s, "client")
		fill(s.source.conn)
		for s.move = s.start(denials); !s.move.hasEnded(); {
			s.source.do("SET", "same", "value")
		}
		s.move.expect(s, 1, "of SET during the copy", "stop its writers")
	}})
}
