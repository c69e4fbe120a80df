// Command replay runs the tests of the simulator so that each run depends on its seed only.
//
//	go run ./tests/sim/replay -run '^TestSim$' -seed=1000007 -seeds=1
//
// Its arguments are those of go test. It builds package sim with the tag replay, and with an overlay
// that changes a few lines of the standard library (overlay.go). No other binary gets them.
package main

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

func main() {
	err := run(os.Args[1:])
	if failed, ok := errors.AsType[*exec.ExitError](err); ok {
		os.Exit(failed.ExitCode())
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "replay:", err)
		os.Exit(1)
	}
}

// toolchain is the Go release that builds the simulator.
type toolchain struct{ GOROOT, GOMODCACHE, GOVERSION string }

func run(args []string) error {
	var tc toolchain
	env, err := exec.Command("go", "env", "-json", "GOROOT", "GOMODCACHE", "GOVERSION").Output()
	if err == nil {
		err = json.Unmarshal(env, &tc)
	}
	if err != nil {
		return fmt.Errorf("go env: %v", err)
	}
	dir, err := os.MkdirTemp("", "kvstore-replay-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if err := tc.leaveModuleCache(); err != nil {
		return err
	}
	overlay, err := writeOverlay(tc, dir)
	if err != nil {
		return err
	}
	flags := []string{"test", "-tags=replay,invariants", "-overlay=" + overlay, "-vet=off", "-count=1", "-timeout=0", "kvstore/tests/sim"}
	test := exec.Command(filepath.Join(tc.GOROOT, "bin", "go"), append(flags, args...)...)
	test.Env = append(os.Environ(), "GOROOT="+tc.GOROOT, "GOTOOLCHAIN=local")
	test.Stdout, test.Stderr = os.Stdout, os.Stderr
	return test.Run()
}

// leaveModuleCache names a toolchain that go has downloaded by a link, because go refuses overlays
// inside the module cache. The link stays, so that later builds find their cached packages.
func (tc *toolchain) leaveModuleCache() error {
	if !strings.HasPrefix(tc.GOROOT, tc.GOMODCACHE+string(filepath.Separator)) {
		return nil
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return err
	}
	link := filepath.Join(cache, "kvstore-replay", fmt.Sprintf("%.8x", sha256.Sum256([]byte(tc.GOROOT))))
	if err := os.MkdirAll(filepath.Dir(link), 0o755); err != nil {
		return err
	}
	if err := os.Symlink(tc.GOROOT, link); err != nil && !errors.Is(err, os.ErrExist) {
		return err
	}
	tc.GOROOT = link
	return nil
}
