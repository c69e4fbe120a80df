package operating

import (
	"errors"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// During server.stop_delay a node takes new connections, but is not ready. A second signal ends the delay.
func TestStopDelay(t *testing.T) {
	need.Long(t)
	t.Parallel()
	n := process.Single(t, "server.stop_delay=10m")
	n.Signal(syscall.SIGTERM)
	var said string
	process.Await(t, func() bool {
		said, _ = kvstore(t, "health", "--admin.listen="+n.Admin)
		return strings.Contains(said, "about to stop")
	}, func() string { return said })
	process.Dial(t, n.Client).Expect("SET k v", "OK")
	process.Await(t, func() bool {
		if strings.Contains(n.Output(), "stopping") {
			return true
		}
		n.Signal(syscall.SIGTERM)
		return false
	}, n.Output)
	if err := n.Wait(); err != nil {
		t.Error(err)
	}
}

// unitWords returns the words of a setting of the unit for systemd.
func unitWords(t *testing.T, name string) (words []string) {
	unit, err := os.ReadFile("../../deploy/debian/kvstore.service")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(unit)) {
		if value, found := strings.CutPrefix(line, name+"="); found {
			words = append(words, strings.Fields(value)...)
		}
	}
	return words
}

// isRestarted applies Restart=on-failure, and the statuses that the unit excludes, to the end of a process.
func isRestarted(t *testing.T, end error) bool {
	exit, hasFailed := errors.AsType[*exec.ExitError](end)
	return hasFailed && slices.Equal(unitWords(t, "Restart"), []string{"on-failure"}) &&
		!slices.Contains(unitWords(t, "RestartPreventExitStatus"), strconv.Itoa(exit.ExitCode()))
}

// The unit does not restart a node whose flag or setting is wrong.
func TestWrongSettingUnderSystemd(t *testing.T) {
	need.Long(t)
	t.Parallel()
	for setting, status := range map[string]int{"--server.maxclients=0": 78, "--server.memory_budget=1Mi": 78, "--nonsense": 2} {
		cmd := exec.CommandContext(t.Context(), process.Binary(), "server", setting)
		cmd.Dir = t.TempDir()
		cmd.Env = append(unitWords(t, "Environment"), "NOTIFY_SOCKET="+cmd.Dir+"/notify")
		if end := cmd.Run(); cmd.ProcessState.ExitCode() != status || isRestarted(t, end) {
			t.Errorf("%s: %v, want status %d and no restart", setting, end, status)
		}
	}
}

// Go ends these signals as it ends a panic or a fatal error.
func TestCrashUnderSystemd(t *testing.T) {
	need.Long(t)
	t.Parallel()
	limit := "--core=" + strings.Join(unitWords(t, "LimitCORE"), "")
	if limit != "--core=1" {
		t.Errorf("with %s, Linux gives the node's memory to the program of kernel.core_pattern", limit)
	}
	n := process.New(t, "single").Under(slices.Concat([]string{"prlimit", limit, "env"}, unitWords(t, "Environment"))...)
	for _, crash := range []syscall.Signal{syscall.SIGSEGV, syscall.SIGABRT} {
		n.Start().Signal(crash)
		if end := n.Wait(); !isRestarted(t, end) {
			t.Errorf("after %v, the node stays down: %v", crash, end)
		}
	}
}

// A single node on a copied directory says how it can get further nodes.
func TestSingleNodeOnACopy(t *testing.T) {
	need.Long(t)
	t.Parallel()
	n := process.Single(t)
	n.Stop()
	if err := errors.Join(os.Rename(n.Data(), n.Data()+".old"), os.CopyFS(n.Data(), os.DirFS(n.Data()+".old"))); err != nil {
		t.Fatal(err)
	}
	const advice = "kvstore cluster recover --force"
	second := process.New(t, "n2", "cluster.join="+n.Start().Gossip)
	second.Launch()
	process.Await(t, func() bool { return strings.Contains(second.Output(), advice) }, second.Output)
	mustRun(t, "cluster", "recover", "--force", "--admin.listen="+n.Admin)
	process.AwaitAll(t, []*process.Node{n, second})
}
