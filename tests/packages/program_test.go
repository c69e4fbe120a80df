//go:build packages && linux

package packages

import (
	"path/filepath"
	"testing"

	"kvstore/tests/lab"
)

func testArchive(t *testing.T, network *lab.Net) {
	run(t, "env", "--chdir="+*dist, "sha256sum", "--check", "SHA256SUMS")
	dir := t.TempDir()
	run(t, "tar", "-xzf", find(t, *dist, "*.tar.gz"), "-C", dir)
	program := find(t, dir, "*/kvstore")
	run(t, program, "config", "check", "--config="+find(t, dir, "*/kvstore.toml.example"))
	find(t, dir, "*/deploy/alerts.yml")
	useDemo(t, network, program)
}

func testDebProgram(t *testing.T, network *lab.Net) {
	dir := t.TempDir()
	run(t, "dpkg-deb", "--extract", find(t, *dist, "*.deb"), dir)
	useDemo(t, network, find(t, dir, "usr/bin/kvstore"))
}

func testGoInstall(t *testing.T, network *lab.Net) {
	useDemo(t, network, find(t, *dist, "bin/kvstore"))
}

// useDemo runs the demo in an empty directory, with nothing but the program on the path.
func useDemo(t *testing.T, network *lab.Net, program string) {
	demo := start(t, &lab.Server{
		Name: "demo", Host: addHost(t, network),
		Command: []string{"env", "-i", "PATH=" + filepath.Dir(program), "TMPDIR=" + t.TempDir(), "kvstore", "demo"},
	})
	await(t, "Ctrl-C", "cat", demo.Log())
	await(t, "OK", beside(demo, "redis-cli", "-p", "7001", "set", "greeting", "hello")...)
	await(t, "hello", beside(demo, "redis-cli", "-p", "7003", "get", "greeting")...)
	check(t, demo.Stop(t.Context()))
}
