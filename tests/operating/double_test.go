package operating

import (
	"slices"
	"strconv"
	"syscall"
	"testing"

	"kvstore/server/admin"
	"kvstore/tests/need"
	"kvstore/tests/process"
)

// TestDoubleUnderLoad lets a cluster outgrow its partitions while clients write, one of them by strict
// transactions. One node misses the last doubling.
func TestDoubleUnderLoad(t *testing.T) {
	need.Long(t)
	t.Parallel()
	nodes := process.Cluster(t, 4, "cluster.partitions=2")
	awaitMembers(t, nodes)
	plain := startWriter(t, nodes[:1])
	strict := startRounds(t, nodes[1:2], func(i int) []exchange {
		n := strconv.Itoa(i + 1) // a round that fails or runs twice shows in all later ones
		return []exchange{{"QUORUM SET STRICT", "OK"}, {"MULTI", "OK"}, {"INCR a", ""}, {"INCR b", ""}, {"INCR c", ""},
			{"EXEC", "[" + n + " " + n + " " + n + "]"}, {"GET b", n}}
	})
	progress := func() {
		plain.awaitWrites(50)
		strict.awaitWrites(10)
	}
	progress()
	expectOutput(t, nodes[0], "status", "to get more: kvstore cluster double")
	expectOutput(t, nodes[0], "cluster double", "use --yes")
	for i, q := range []string{"4", "8"} {
		expectOutput(t, nodes[i], "cluster double --yes", "the cluster has "+q+" partitions; to spread them")
		progress()
	}
	nodes[3].Signal(syscall.SIGTERM)
	if err := nodes[3].Wait(); err != nil {
		t.Fatal(err)
	}
	expectOutput(t, nodes[2], "cluster double --yes", "the cluster has 16 partitions")
	progress()
	nodes[3].Launch()
	awaitMembers(t, nodes)
	expectOutput(t, nodes[3], "cluster status", "16 partitions")
	expectOutput(t, nodes[0], "cluster commit --yes", "transfers left")
	awaitMembers(t, nodes)
	progress()
	plain.stopWithoutErrors()
	strict.stopWithoutErrors()

	client := admin.NewClient(nodes[0].Admin)
	if _, err := client.Double(t.Context(), 8); err == nil {
		t.Error("a repeated request has doubled the partitions again")
	}
	c, err := client.Cluster(t.Context())
	if err != nil || c.FewPartitions != "" || slices.ContainsFunc(c.Members, func(m admin.ClusterMember) bool { return m.Partitions != 12 }) {
		t.Errorf("%v: the cluster is %+v", err, c)
	}
	for _, n := range nodes {
		checkKeys(t, n, "ALL", plain.count())
		process.Dial(t, n.Client).Expect("DBSIZE", strconv.Itoa(plain.count()+3))
	}
}
