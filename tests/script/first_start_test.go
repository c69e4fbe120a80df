package script

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// Three nodes that name each other are started one after another, as the guide says.
func TestFirstStartLogsNoWarningAboutPeers(t *testing.T) {
	need.Long(t)
	t.Parallel()
	nodes := []*process.Node{process.New(t, "n1"), process.New(t, "n2"), process.New(t, "n3")}
	seeds := strings.Join([]string{nodes[0].Gossip, nodes[1].Gossip, nodes[2].Gossip}, ",")
	for _, n := range nodes {
		n.Settings = append(n.Settings, "cluster.join="+seeds)
		n.Launch()
		if n == nodes[0] {
			awaitText(t, n.Log(), "not in the cluster yet")
		}
	}
	process.AwaitAll(t, nodes)
	warning := regexp.MustCompile(`(WRN|"warn").* cluster yet.*`)
	for _, n := range nodes {
		log, err := os.ReadFile(n.Log())
		if err != nil {
			t.Fatal(err)
		}
		if line := warning.Find(log); line != nil {
			t.Errorf("%s", line)
		}
	}
}
