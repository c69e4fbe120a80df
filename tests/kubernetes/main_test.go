//go:build kubernetes && linux

package kubernetes

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"kvstore/tests/lab"
)

var programs = flag.String("programs", "", "the directory with the programs and the charts, which the script run fills")

const (
	password = "a long password"
	// patience limits each wait. A rollout takes minutes.
	patience = 10 * time.Minute
	// pollEvery is how often the parts that the tests play look at the API server.
	pollEvery = 500 * time.Millisecond
)

func TestMain(m *testing.M) {
	inside, code, err := lab.Enter()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	if inside {
		code = m.Run()
	}
	os.Exit(code)
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(name)
	check(t, err)
	return string(b)
}

// write creates or replaces a file in one step.
func write(name, text string) error {
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(name+".new", []byte(text), 0o644); err != nil {
		return err
	}
	return os.Rename(name+".new", name)
}

// note logs an event with its time.
func note(t *testing.T, format string, args ...any) {
	t.Helper()
	t.Log(time.Now().Format(time.TimeOnly), fmt.Sprintf(format, args...))
}

// await waits until obstacle returns nil. It gives up when another goroutine has failed the test.
func await(t *testing.T, obstacle func() error) {
	t.Helper()
	for deadline := time.Now().Add(patience); ; time.Sleep(time.Second) {
		err := obstacle()
		if err == nil {
			return
		}
		if t.Failed() || time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
}
