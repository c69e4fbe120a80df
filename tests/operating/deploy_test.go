package operating

import (
	"errors"
	"os"
	"os/exec"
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

// The unit does not restart a node whose setting is wrong.
func TestWrongSettingUnderSystemd(t *testing.T) {
	need.Long(t)
	t.Parallel()
	unit, err := os.ReadFile("../../deploy/debian/kvstore.service")
	if err != nil || !strings.Contains(string(unit), "\nRestartPreventExitStatus=2 78\n") {
		t.Errorf("the unit lacks the status: %v", err)
	}
	for _, setting := range []string{"--server.maxclients=0", "--server.memory_budget=1Mi"} {
		cmd := exec.CommandContext(t.Context(), process.Binary(), "server", setting)
		cmd.Dir = t.TempDir()
		cmd.Env = []string{"NOTIFY_SOCKET=" + cmd.Dir + "/notify"}
		if exit, ok := errors.AsType[*exec.ExitError](cmd.Run()); !ok || exit.ExitCode() != 78 {
			t.Errorf("%s: %v, want status 78", setting, exit)
		}
	}
}

// A single node on a copied directory says how it can get further nodes.
func TestSingleNodeOnACopy(t *testing.T) {
	need.Long(t)
	t.Parallel()
	n := process.Single(t, smallDynamo...)
	n.Stop()
	if err := errors.Join(os.Rename(n.Data(), n.Data()+".old"), os.CopyFS(n.Data(), os.DirFS(n.Data()+".old"))); err != nil {
		t.Fatal(err)
	}
	const advice = "kvstore cluster recover --force"
	second := process.New(t, "n2", append(smallDynamo, "cluster.join="+n.Start().Gossip)...)
	second.Launch()
	process.Await(t, func() bool { return strings.Contains(second.Output(), advice) }, second.Output)
	mustRun(t, "cluster", "recover", "--force", "--admin.listen="+n.Admin)
	process.AwaitAll(t, []*process.Node{n, second})
}
