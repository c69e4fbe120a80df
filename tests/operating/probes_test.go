package operating

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"

	"kvstore/tests/need"
	"kvstore/tests/process"
)

// awaitResponse waits until the status and the body of a response contain a text.
func awaitResponse(t *testing.T, n *process.Node, path, want string) {
	t.Helper()
	var got string
	process.Await(t, func() bool {
		response, err := http.Get("http://" + n.Admin + path)
		if got = fmt.Sprint(err); err == nil {
			defer response.Body.Close()
			body, _ := io.ReadAll(response.Body) // a part of it does not match
			got = fmt.Sprint(response.StatusCode, " ", string(body))
		}
		return strings.Contains(got, want)
	}, func() string { return fmt.Sprintf("%s of %s: %.300s; want %q", path, n.Name, got, want) })
}

func TestNodesStayReadyWhileSomeKeysLackAQuorum(t *testing.T) {
	need.Long(t)
	t.Parallel()
	nodes := process.Cluster(t, 3, "replication.n=1", "cluster.partitions=32")
	nodes[2].Kill()
	awaitStatus(t, nodes[0], "partitions take no writes")
	awaitResponse(t, nodes[0], "/readyz", "200 ready")
}

func TestANodeThatIsFilledHoldsUpTheNextStop(t *testing.T) {
	need.Long(t)
	t.Parallel()
	nodes := process.Cluster(t, 3, "cluster.partitions=8", "server.stop_wait=1h")
	c, value := process.Dial(t, nodes[0].Client), text(100_000)
	for i := range 100 {
		c.Do("SET", keyOf(i), value)
	}
	awaitResponse(t, nodes[1], "/stopz", "200 may stop")
	nodes[2].Kill()
	awaitResponse(t, nodes[1], "/stopz", "503 8 partitions have no quorum without n2: n3 is down")
	if err := os.RemoveAll(nodes[2].Data()); err != nil {
		t.Fatal(err)
	}
	nodes[2].Settings = append(nodes[2].Settings, "transfer.rate=64KiB")
	nodes[2].Launch()
	awaitResponse(t, nodes[2], "/readyz", "503 the node lacks the data")
	check := process.Dial(t, nodes[2].Client)
	awaitReply(t, check, "HEALTH", "unavailable")
	awaitStatus(t, nodes[0], "n3 does not count towards the quorum")

	nodes[1].Signal(syscall.SIGTERM)
	awaitStatus(t, nodes[0], "without n2: n3 lacks data or votes")
	awaitResponse(t, nodes[1], "/metrics", "\nkvstore_stop_waiting 1\n")
	awaitReply(t, check, "HEALTH", "serving")
	awaitResponse(t, nodes[2], "/readyz", "200 ready")
	c.Expect("SET k v", "OK")

	nodes[2].Kill()
	nodes[2].Settings = nodes[0].Settings
	nodes[2].Launch()
	if err := nodes[1].Wait(); err != nil {
		t.Error(err)
	}
	awaitResponse(t, nodes[2], "/metrics", "\nkvstore_partitions_lacking 0\n")
	awaitReply(t, c, "GET k", "v")
}

func TestAPlanMendsARackThatHoldsAQuorum(t *testing.T) {
	need.Long(t)
	t.Parallel()
	nodes := process.Cluster(t, 4, "cluster.partitions=8")
	for i, rack := range []string{"a", "b"} {
		nodes[i].Stop()
		nodes[i].Settings = append(nodes[i].Settings, "node.rack="+rack)
		nodes[i].Start()
	}
	awaitStatus(t, nodes[3], "the loss of rack dc1/rack1 would take the quorum of 4 partitions")
	awaitResponse(t, nodes[3], "/metrics", "\nkvstore_crowded_partitions 4\n")
	mustRun(t, "cluster", "commit", "--yes", "--admin.listen="+nodes[3].Admin)
	awaitResponse(t, nodes[3], "/metrics", "\nkvstore_crowded_partitions 0\n")
}

func TestTwoOfThreeReplicasStopOnlyOnPurpose(t *testing.T) {
	need.Long(t)
	t.Parallel()
	nodes := process.Cluster(t, 3, "cluster.partitions=8", "server.stop_wait=1h")
	const why = "only 2 of 3 replicas"
	at, said := "--admin.listen="+nodes[0].Admin, ""
	nodes[2].Kill()
	awaitStatus(t, nodes[0], "1 dead")
	mustRun(t, "cluster", "remove", nodes[2].Name, "--yes", at)
	awaitStatus(t, nodes[0], "warning: Partitions lack replicas")
	awaitResponse(t, nodes[1], "/stopz", why)
	process.Await(t, func() bool {
		out, err := kvstore(t, "status", "--in-sync", at)
		said = out
		return err != nil && strings.Contains(out, why)
	}, func() string { return said })
	nodes[1].Signal(syscall.SIGTERM)
	awaitResponse(t, nodes[1], "/metrics", "\nkvstore_stop_waiting 1\n")
	mustRun(t, "cluster", "allow-stop", at)
	if err := nodes[1].Wait(); err != nil {
		t.Error(err)
	}
	nodes[0].Stop()
}
