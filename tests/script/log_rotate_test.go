package script

import (
	"bytes"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// awaitText waits until a file contains a text.
func awaitText(t *testing.T, name, text string) {
	t.Helper()
	var last []byte
	process.Await(t, func() bool {
		last, _ = os.ReadFile(name) // the file may not exist yet
		return bytes.Contains(last, []byte(text))
	}, func() string { return name + " has no " + text + ":\n" + string(last) })
}

// TestLogRotation checks rotation by rename and SIGHUP, and by copying and truncating the file.
// SIGHUP must not affect clients.
func TestLogRotation(t *testing.T) {
	need.Long(t)
	t.Parallel()
	file := filepath.Join(t.TempDir(), "kvstore.log")
	n := process.Single(t, "log.file="+file)
	client := process.Dial(t, n.Client)
	client.Expect("SET k v", "OK")
	awaitText(t, file, "started")

	if err := os.Rename(file, file+".1"); err != nil {
		t.Fatal(err)
	}
	n.Signal(syscall.SIGHUP)
	awaitText(t, file, "reloaded")

	if err := os.Truncate(file, 0); err != nil {
		t.Fatal(err)
	}
	causeLogLines(t, n)
	awaitText(t, file, "connection not taken")
	if text, err := os.ReadFile(file); err != nil || bytes.IndexByte(text, 0) >= 0 {
		t.Errorf("a truncated log has a hole: %q, %v", text, err)
	}

	// If the file cannot be opened again, the node continues to write to the old one.
	if err := os.Rename(file, file+".2"); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(file, 0o700); err != nil {
		t.Fatal(err)
	}
	n.Signal(syscall.SIGHUP)
	awaitText(t, file+".2", "is a directory")
	client.Expect("GET k", "v")

	// Panics are written to the file too.
	n.Signal(syscall.SIGQUIT)
	if err := n.Wait(); err == nil {
		t.Error("the exit status after SIGQUIT is 0")
	}
	awaitText(t, file+".2", "goroutine ")
}

// TestHangupWhileStarting checks that SIGHUP does not end a starting node. A closing terminal sends
// this signal.
func TestHangupWhileStarting(t *testing.T) {
	need.Long(t)
	t.Parallel()
	n := process.New(t, "n1", "cluster.join="+process.New(t, "absent").Gossip)
	n.Launch()
	awaitText(t, n.Log(), "not in the cluster yet")
	n.Signal(syscall.SIGHUP)
	awaitText(t, n.Log(), "reloaded")
	n.Stop()
}
