package operating

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"kvstore/server/admin"
	"kvstore/tests/need"
	"kvstore/tests/process"
)

// awaitMembers waits until the nodes are the whole cluster and no data moves. It returns their ids
// by name.
func awaitMembers(t *testing.T, nodes []*process.Node) map[string]string {
	t.Helper()
	ids, state := map[string]string{}, ""
	process.AwaitAll(t, nodes)
	for _, n := range nodes {
		client := admin.NewClient(n.Admin)
		process.Await(t, func() bool {
			list, listErr := client.Nodes(t.Context())
			ring, ringErr := client.Ring(t.Context())
			members := slices.DeleteFunc(list.Nodes, func(m admin.Node) bool { return !m.Member })
			ids[n.Name], state = list.Self, fmt.Sprintf("%s has the members %+v and the transfers %v", n.Name, members, ring.Transfers)
			return listErr == nil && ringErr == nil && list.Ready && len(members) == len(nodes) && len(ring.Transfers) == 0
		}, func() string { return state })
	}
	return ids
}

// TestScaleUpAndDown does what an autoscaler does, while a client writes: 3 nodes, 5, 3, and 5 with
// their old directories. One of the nodes that stop is the founder, which has no cluster.join.
func TestScaleUpAndDown(t *testing.T) {
	need.Long(t)
	t.Parallel()
	settings := []string{"cluster.remove_after=1s", "server.drain_timeout=2m"}
	nodes := process.Cluster(t, 3, settings...)
	for _, name := range []string{"n4", "n5"} {
		nodes = append(nodes, process.New(t, name, slices.Concat(settings, []string{"cluster.join=" + nodes[1].Gossip})...))
	}
	staying, going := nodes[1:4], []*process.Node{nodes[4], nodes[0]}
	w, c := startWriter(t, nodes), process.Dial(t, staying[0].Client)
	const doomed = "a b c d e f g h"
	for key := range strings.FieldsSeq(doomed) {
		c.Expect("SET "+key+" old", "OK")
	}
	w.awaitWrites(200)
	nodes[3].Launch()
	nodes[4].Launch()
	before := awaitMembers(t, nodes)

	for _, n := range going {
		n.Signal(syscall.SIGTERM)
	}
	for _, n := range going {
		if err := n.Wait(); err != nil {
			t.Fatal(err)
		}
	}
	awaitMembers(t, staying)
	w.awaitWrites(100)
	checkKeys(t, staying[0], "ALL", w.count())
	c.Expect("DEL "+doomed, "8")

	notes := filepath.Join(going[0].Data(), "notes.txt")
	if err := os.WriteFile(notes, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, n := range going {
		n.Launch()
	}
	after := awaitMembers(t, nodes)
	w.awaitWrites(100)
	w.stop()
	for _, n := range nodes {
		if isNew := before[n.Name] != after[n.Name]; isNew != slices.Contains(going, n) {
			t.Errorf("%s was %s and is %s", n.Name, before[n.Name], after[n.Name])
		}
		checkKeys(t, n, "ALL", w.count())
		process.Dial(t, n.Client).Expect("EXISTS "+doomed, "0")
	}
	if _, err := os.Stat(notes); err != nil {
		t.Errorf("the node has deleted a file that is not its own: %v", err)
	}
	t.Logf("%d keys; other replies while two replicas were missing: %v", w.count(), w.wrong)
}
