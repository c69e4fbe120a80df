package tests

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"kvstore/tests/need"
)

// bare runs a shell command through tests/bare, and expects that its status 7 comes back.
func bare(t *testing.T, command string, env ...string) string {
	t.Helper()
	cmd := exec.Command("./bare", "/bin/sh", "-c", command+"; exit 7")
	cmd.Env = append(os.Environ(), env...)
	out, err := cmd.CombinedOutput()
	if exit, _ := errors.AsType[*exec.ExitError](err); exit == nil || exit.ExitCode() != 7 {
		t.Errorf("%v\n%s", err, out)
	}
	return string(out)
}

func TestBareMachine(t *testing.T) {
	need.Root(t)
	need.Machine(t, "git")
	got := bare(t, `id -un; for p in go make awk git gcc redis-server ip; do command -v $p >/dev/null && echo $p; done
		ls /sys/class/net; ls -d go.mod .git 2>/dev/null; test -w "$(go env GOCACHE)" && echo cache`)
	if want := "nobody\ngo\nmake\nawk\nlo\ngo.mod\ncache\n"; got != want {
		t.Errorf("the machine has\n%swant\n%s", got, want)
	}
}

func TestBareRunsDirectlyWhereItMust(t *testing.T) {
	for why, programs := range map[string]map[string]string{
		"this is no Debian":                         {},
		"git does not know these files":             {"dpkg-query": "", "git": "exit 1"},
		"a root in new namespaces cannot be set up": {"dpkg-query": "", "git": "", "go": "", "unshare": "exit 1"},
	} {
		bin := t.TempDir()
		for name, script := range programs {
			if err := os.WriteFile(filepath.Join(bin, name), []byte("#!/bin/sh\n"+script+"\n"), 0o755); err != nil {
				t.Fatal(err)
			}
		}
		for _, name := range []string{"bash", "dirname", "mktemp", "rm"} {
			path, err := exec.LookPath(name)
			if err = errors.Join(err, os.Symlink(path, filepath.Join(bin, name))); err != nil {
				t.Fatal(err)
			}
		}
		if got, want := bare(t, "echo ran", "PATH="+bin), "tests/bare: "+why+", so the command runs directly on this machine\nran\n"; got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
