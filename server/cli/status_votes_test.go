package cli

import (
	"testing"

	"kvstore/server/admin"
)

func TestAMissingVoteIsAnObstacleToARestart(t *testing.T) {
	list := admin.NodeList{Ready: true, Nodes: []admin.Node{{Name: "n1", State: "alive"}, {Name: "n2", State: "alive"}}}
	if why := restartObstacle(list); why != "" {
		t.Errorf("with all votes: %s", why)
	}
	list.Nodes[1].Abstains = 3
	if why, want := restartObstacle(list), "n2 has no vote in 3 partitions until it has compared them with the other replicas"; why != want {
		t.Errorf("%q, want %q", why, want)
	}
}
