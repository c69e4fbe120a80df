package harness

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// Main runs a benchmark with the arguments of the command line and exits with 1 if it fails.
// Ctrl-C ends the context of run, which then stops its servers. A second Ctrl-C kills the program.
func Main(name string, run func(ctx context.Context, args []string, out, progress io.Writer) error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	context.AfterFunc(ctx, stop)
	err := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	switch {
	case err == nil || errors.Is(err, flag.ErrHelp):
	case ctx.Err() != nil:
		fmt.Fprintf(os.Stderr, "%s: interrupted\n", name)
		os.Exit(130)
	default:
		fmt.Fprintf(os.Stderr, "%s: %v\n", name, err)
		os.Exit(1)
	}
}

// WithDir calls run with a new directory below parent, or below the system's temporary directory if
// parent is empty. It removes the directory unless run fails: the servers' logs are in it.
func WithDir(ctx context.Context, parent string, run func(dir string) error) error {
	dir, err := os.MkdirTemp(parent, "kvstore-benchmark-")
	if err == nil {
		dir, err = filepath.Abs(dir) // servers have working directories of their own
	}
	if err != nil {
		return fmt.Errorf("make a directory for the data: %w", err)
	}
	if err := run(dir); err != nil && ctx.Err() == nil {
		return fmt.Errorf("%w; data and logs are in %s", err, dir)
	}
	return errors.Join(ctx.Err(), os.RemoveAll(dir))
}

// Build compiles the kvstore of the working tree into dir, with the profile as in a release.
func Build(ctx context.Context, dir string) (program string, err error) {
	root, err := exec.CommandContext(ctx, "go", "list", "-f", "{{.Dir}}", "kvstore").Output()
	if err != nil {
		return "", fmt.Errorf("find the source of kvstore: %w", err)
	}
	profile := filepath.Join(strings.TrimSpace(string(root)), "benchmarks", "cpu.pgo")
	return BuildWith(ctx, dir, "-pgo="+profile)
}

// BuildWith is Build with a flag of go build in place of the profile.
func BuildWith(ctx context.Context, dir, option string) (program string, err error) {
	program = filepath.Join(dir, "kvstore")
	if out, err := exec.CommandContext(ctx, "go", "build", option, "-o", program, "kvstore").CombinedOutput(); err != nil {
		return "", fmt.Errorf("build kvstore: %w: %s", err, out)
	}
	return program, nil
}

// Sleep waits for d, or until ctx ends.
func Sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// ErrorKind shortens an error so that equal failures count together: an error reply to its first
// word, and another error to its innermost cause.
func ErrorKind(err error) string {
	text := err.Error()
	if i := strings.LastIndex(text, ": "); i >= 0 && !strings.ContainsAny(text[:1], "ABCDEFGHIJKLMNOPQRSTUVWXYZ") {
		return text[i+2:]
	}
	word, _, _ := strings.Cut(text, " ")
	return word
}
