package tests

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// madeUpMachine has the scripts that stand for the programs of a machine without umoci and ShellCheck.
// Its package managers only print their arguments, and add those two.
func madeUpMachine() map[string]string {
	programs := map[string]string{
		"id":      "echo 0",
		"node":    "echo v26.0.0",
		"npm":     `echo "ran npm $*"`,
		"apt-get": `echo "ran apt-get $*"; [ "$1" = update ] || for p in umoci shellcheck; do ln -s ruby "$PATH/$p"; done`,
	}
	for name := range strings.FieldsSeq("redis-cli redis-benchmark redis-server python3 chromium ruby php ip haproxy promtool systemd-analyze") {
		programs[name] = ""
	}
	return programs
}

// install runs a copy of tests/install that finds no other programs than these, and a few harmless ones.
func install(t *testing.T, programs map[string]string, env ...string) (string, error) {
	t.Helper()
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	dir, bin := t.TempDir(), t.TempDir()
	must(os.MkdirAll(filepath.Join(dir, "compat/node"), 0o755))
	// Programs that the script names by their paths are those of the made-up machine too.
	script := regexp.MustCompile(`\s/usr/s?bin/`).ReplaceAllLiteralString(text(t, "tests/install"), " "+bin+"/")
	must(os.WriteFile(filepath.Join(dir, "install"), []byte(script), 0o644))
	for name, script := range programs {
		must(os.WriteFile(filepath.Join(bin, name), []byte("#!/bin/sh\n"+script+"\n"), 0o755))
	}
	for _, name := range []string{"dirname", "env", "ln", "true"} {
		path, err := exec.LookPath(name)
		must(err)
		must(os.Symlink(path, filepath.Join(bin, name)))
	}
	cmd := exec.Command("bash", filepath.Join(dir, "install"))
	cmd.Env = append(env, "PATH="+bin)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func TestInstall(t *testing.T) {
	const (
		installs = `: umoci shellcheck\nran apt-get update.*\nran apt-get install.* umoci shellcheck\n`
		missing  = `.* missing: umoci;.*\n.* missing: shellcheck;.*\n`
		asks     = `.* only root .*: sudo apt-get install .* umoci shellcheck\n` + missing
		oldNode  = `.* missing: Node.js 26 or newer.*\n`
		npm      = `.* installing with npm.*\nran npm ci.*\n`
	)
	for _, c := range []struct {
		name     string
		programs map[string]string // an empty script removes the program
		want     string
	}{
		{"root", nil, `.* installing with apt-get` + installs + npm},
		{"sudo", map[string]string{"id": "echo 1000", "sudo": `shift; exec "$@"`}, `.* installing with sudo apt-get` + installs + npm},
		{"sudo that wants a password", map[string]string{"id": "echo 1000", "sudo": "exit 1"}, asks + npm},
		{"neither root nor sudo", map[string]string{"id": "echo 1000"}, asks + npm},
		{"no apt-get", map[string]string{"apt-get": ""}, `.* no apt-get.*: umoci shellcheck\n` + missing + npm},
		{"apt-get fails", map[string]string{"apt-get": "exit 100"}, `.* installing with apt-get.*\n` + missing + npm},
		{"an old Node.js", map[string]string{"node": "echo v24.0.0"}, `.* installing with apt-get` + installs + oldNode},
		{"no package is missing", map[string]string{"umoci": ":", "shellcheck": ":"}, npm},
	} {
		programs := madeUpMachine()
		for name, script := range c.programs {
			if programs[name] = script; script == "" {
				delete(programs, name)
			}
		}
		if out, err := install(t, programs); err != nil || !regexp.MustCompile("^"+c.want+"$").MatchString(out) {
			t.Errorf("%s: %v\n%s", c.name, err, out)
		}
		if out, err := install(t, programs, "CI=true"); (err != nil) != strings.Contains(c.want, "missing: ") {
			t.Errorf("%s, with CI=true: %v\n%s", c.name, err, out)
		}
	}
}
