package migrate

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"testing"

	"kvstore/resp/client"
)

// A spool that cannot prove its position must ask for a new snapshot. Otherwise the copy would lack writes.
func TestDamagedSpoolBeginsAnew(t *testing.T) {
	for name, damage := range map[string]func(*spool) error{
		"no position":        func(s *spool) error { return os.Remove(s.path("position")) },
		"half a position":    func(s *spool) error { return os.Truncate(s.path("position"), 9) },
		"no stream":          func(s *spool) error { return os.Remove(s.segment(100)) },
		"a stream cut short": func(s *spool) error { return os.Truncate(s.segment(100), 2) },
		"a later stream":     func(s *spool) error { return os.Rename(s.segment(100), s.segment(104)) },
		"half a snapshot":    func(s *spool) error { return s.save(func(p *position) { p.ID = "" }) },
	} {
		s, err := openSpool(filepath.Join(t.TempDir(), "spool"))
		if err != nil {
			t.Fatal(err)
		}
		err = s.reset(100)
		_, writeErr := s.Write([]byte("abcd"))
		err = errors.Join(err, writeErr, s.save(func(p *position) { *p = position{ID: "id", Loaded: true, Applied: 103} }), damage(s))
		if s.close(); err != nil {
			t.Fatal(err)
		}
		if s, err = openSpool(s.dir); err != nil {
			t.Fatal(err)
		}
		if p, end := s.state(); p != (position{}) || end != 0 {
			t.Errorf("%s: %+v, up to %d", name, p, end)
		}
		s.close()
	}
}

// A command that may not have run puts its keys in doubt, or all keys if it names none.
func TestFailedCommandsAreVerified(t *testing.T) {
	for commands, want := range map[string]string{
		"INCR a":                          `map["a":{}] false`,
		"MULTI; INCR a; RENAME b c; EXEC": `map["a":{} "b":{} "c":{}] false`,
		"FLUSHDB":                         `map[] true`,
	} {
		d := newDoubts()
		d.pass.done = true
		if err := eachCommand(encode(commands), d.fail); err != io.EOF {
			t.Fatal(err)
		}
		if got := fmt.Sprint(d.suspect, !d.pass.done); got != want || !d.hasWork() {
			t.Errorf("%s: the suspects and the need for a pass are %s, want %s", commands, got, want)
		}
		for k := range d.suspect {
			d.clear(k)
		}
		if d.hasWork() == d.pass.done {
			t.Errorf("%s: work is left: %v", commands, d.hasWork())
		}
	}
}

func TestScanEndsWithItsProcess(t *testing.T) {
	a := &applier{follower: &follower{mover: &mover{}}}
	a.pass.cursor = "17"
	if err := errors.Join(a.checkProcess("one"), a.checkProcess("one")); err != nil || a.pass.cursor != "17" {
		t.Errorf("in one process: cursor %q, %v", a.pass.cursor, err)
	}
	if err := a.checkProcess("two"); !passes(err) || a.pass.cursor != "" {
		t.Errorf("in another process: cursor %q, %v", a.pass.cursor, err)
	}
	a.Scan = true
	if err := a.checkProcess("three"); !isFatal(err) {
		t.Errorf("a copy without a stream goes on in another process: %v", err)
	}
}

func TestWhichErrorsAreRepeated(t *testing.T) {
	for _, c := range []struct {
		err               error
		passes, uncertain bool
	}{
		{client.Error("TIMEOUT the outcome is unknown"), true, true},
		{client.Error("NOQUORUM too few replicas"), true, false},
		{fmt.Errorf("write: %w", client.Error("OVERLOADED refused")), true, false},
		{&net.OpError{Op: "read", Err: os.ErrDeadlineExceeded}, true, true},
		{io.ErrUnexpectedEOF, true, true},
		{client.Error("OOM the cache is full"), false, false},
		{client.Error("NOPERM no right"), false, false},
	} {
		if passes(c.err) != c.passes || isUncertain(c.err) != c.uncertain {
			t.Errorf("%v: passes %v, uncertain %v", c.err, passes(c.err), isUncertain(c.err))
		}
	}
}
