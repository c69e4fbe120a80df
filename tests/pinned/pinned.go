// Package pinned compares bytes with those that the code of a release has produced.
//
// The bytes of a test are in testdata/pinned/TESTNAME.txt of its package, one named value per line. A
// test that fails has found a change that older nodes or existing files do not know. Give the new layout
// a new version, and leave the file as it is.
//
// To pin further bytes, copy a new test into a checkout of the release, run only that test there with
// KVSTORE_PIN=1, and copy its files back.
//
// The tests whose names begin with TestPinned0100 have the bytes of release 0.10.0, commit 7dc928a9. TestPinned090 has
// those of 0.9.0, commit bee3f599, TestPinned080 of 0.8.0, commit 51090136, TestPinned070 of 0.7.0, commit ba256e8e,
// TestPinned060 of 0.6.0, commit 1f713710, TestPinned050 of 0.5.0, commit 09455b97, TestPinned040 of 0.4.0, commit
// 21e5ae42, TestPinned030 of 0.3.0, commit a61589b, and TestPinned020 of 0.2.0, commit 6c09e41. The others have those of
// 0.1.0, commit 6e3680c. Three lists grow with each release: the operations of server/command, the vitals of
// server/console, and the greeting of server/sentinel.
package pinned

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

const dir = "testdata/pinned"

func pinning() bool { return os.Getenv("KVSTORE_PIN") != "" }

// Set is the pinned values of one test.
type Set struct {
	t      testing.TB
	unused map[string][]byte
	lines  []byte // of a test that pins
}

// Open reads the values of a test. The test fails unless it checks them all.
func Open(t testing.TB) *Set {
	t.Helper()
	s, name := &Set{t: t, unused: map[string][]byte{}}, t.Name()+".txt"
	if pinning() {
		t.Cleanup(func() { File(t, name, func() []byte { return s.lines }) })
		return s
	}
	for line := range strings.Lines(string(File(t, name, nil))) {
		name, text, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ": ")
		value, err := hex.DecodeString(text)
		if quoted, notQuoted := strconv.Unquote(text); notQuoted == nil {
			value = []byte(quoted)
		} else if err != nil {
			t.Fatalf("pinned value %s: %v", name, err)
		}
		s.unused[name] = value
	}
	t.Cleanup(func() {
		for name := range s.unused {
			t.Errorf("%s is pinned, and was not produced", name)
		}
	})
	return s
}

// Check compares a value with the pinned one of its name. A name is checked once.
func (s *Set) Check(name string, got []byte) {
	s.t.Helper()
	want, found := s.unused[name]
	delete(s.unused, name)
	switch {
	case pinning():
		s.lines = fmt.Appendf(s.lines, "%s: %s\n", name, format(got))
	case !found:
		s.t.Errorf("%s is not pinned", name)
	case !bytes.Equal(got, want):
		s.t.Errorf("%s differs from the release:\n got %.1000s\nwant %.1000s", name, format(got), format(want))
	}
}

// format returns text in quotes, and other bytes in hexadecimal.
func format(b []byte) string {
	if bytes.ContainsFunc(b, func(r rune) bool { return r != '\n' && r != '\r' && (r < ' ' || r > '~') }) {
		return hex.EncodeToString(b)
	}
	return strconv.Quote(string(b))
}

// File returns what produce has returned in the release. It serves bytes that have to stay readable,
// but differ from run to run.
func File(t testing.TB, name string, produce func() []byte) []byte {
	t.Helper()
	path := filepath.Join(dir, name)
	if pinning() {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, produce(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return content
}
