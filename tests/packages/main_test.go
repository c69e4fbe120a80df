//go:build packages && linux

package packages

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kvstore/tests/lab"
	"kvstore/tests/process"
)

var (
	dist = flag.String("dist", "", "the directory with the packages")
	helm = flag.String("helm", "", "the program of Helm; it adds the tests of the chart")
)

const (
	password = "a long password"
	secret   = "MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY="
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

// TestPackages runs all tests side by side in one network.
func TestPackages(t *testing.T) {
	network, err := lab.New()
	check(t, err)
	t.Cleanup(network.Close)
	tests := map[string]func(*testing.T, *lab.Net){
		"archive": testArchive, "go install": testGoInstall, "deb": testDeb, "program of deb": testDebProgram,
		"image": testImage, "compose": testCompose, "kubernetes": testKubernetes,
	}
	if *helm != "" {
		tests["chart values"], tests["chart of one pod"], tests["chart with TLS and backups"] = testChartValues, testChartOfOnePod, testChartWithBackups
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, network)
		})
	}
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

func write(t *testing.T, name, text string) {
	t.Helper()
	check(t, os.MkdirAll(filepath.Dir(name), 0o755))
	check(t, os.WriteFile(name, []byte(text), 0o644))
}

// find returns the only file of a directory that matches a pattern.
func find(t *testing.T, dir, pattern string) string {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(dir, pattern))
	if err != nil || len(names) != 1 {
		t.Fatalf("%s in %s: %q, %v", pattern, dir, names, err)
	}
	return names[0]
}

// try runs a command and returns its output.
func try(command ...string) (string, error) {
	out, err := exec.Command(command[0], command[1:]...).CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

// run is try for a command that must succeed.
func run(t *testing.T, command ...string) string {
	t.Helper()
	out, err := try(command...)
	if err != nil {
		t.Fatalf("%q: %v\n%s", command, err, out)
	}
	return out
}

// await repeats a command until its output contains a text.
func await(t *testing.T, want string, command ...string) {
	t.Helper()
	var out string
	process.Await(t, func() bool {
		out, _ = try(command...)
		if !strings.Contains(out, want) {
			time.Sleep(200 * time.Millisecond) // each attempt costs a process
			return false
		}
		return true
	}, func() string { return fmt.Sprintf("%q prints %q, want %q", command, out, want) })
}

// redisCLI returns the command line of a client that knows the password.
func redisCLI(h *lab.Host, args ...string) []string {
	return append([]string{"redis-cli", "-h", h.IP, "--no-auth-warning", "-a", password}, args...)
}

// beside returns a command line that runs on the host of a server.
func beside(s *lab.Server, command ...string) []string {
	return append([]string{"nsenter", "--net", fmt.Sprint("--target=", s.Pid())}, command...)
}

func addHost(t *testing.T, network *lab.Net) *lab.Host {
	t.Helper()
	h, err := network.Add()
	check(t, err)
	return h
}

// start starts a server in an empty directory, and kills it at the end of the test.
func start(t *testing.T, s *lab.Server) *lab.Server {
	t.Helper()
	s.Dir = t.TempDir()
	check(t, s.Start())
	t.Cleanup(func() {
		s.Kill()
		if t.Failed() {
			t.Logf("the log of %s:\n%s", s.Name, read(t, s.Log()))
		}
	})
	return s
}
