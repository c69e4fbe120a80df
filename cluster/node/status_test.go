package node

import (
	"fmt"
	"slices"
	"testing"

	"kvstore/cluster/gossip"
	"kvstore/cluster/op"
	"kvstore/storage/vfs"
)

// Besides its replicas a key has a fallback for one that is away. In strict mode there is none,
// but a node that keeps a hint is named all the same.
func TestKeyInfoNamesFallbacks(t *testing.T) {
	t.Parallel()
	n, others := openUnwatched(t, aloneOptions(vfs.NewMem()))
	r, k := amongFive(t, n)
	replicas := r.Replicas(r.PartitionOf(k.Token))
	name := func(i int) string { return r.Member(replicas[i]).Name }
	others.up = append(others.up, replicas[0], replicas[2])
	for _, id := range others.up {
		n.reach.Observe(id, gossip.Connected)
		n.reach.Introduced(id, n.reach.Connected(id))
	}
	rows := func() (rows []string) {
		t.Helper()
		info, err := n.KeyInfo(t.Context(), k.DB, k.Name)
		if err != nil {
			t.Fatal(err)
		}
		for _, i := range info.Replicas {
			rows = append(rows, fmt.Sprintf("%s: %s, %s, for %q, hints %d", i.Name, i.Role, i.State, i.For, i.Hints))
		}
		return rows
	}
	want := []string{
		name(0) + `: primary, alive, for "", hints 0`, name(1) + `: replica, dead, for "", hints 0`, name(2) + `: replica, alive, for "", hints 0`,
		fmt.Sprintf("alone: fallback, alive, for %q, hints 0", name(1)),
	}
	if got := rows(); !slices.Equal(got, want) {
		t.Errorf("one is away: %q, want %q", got, want)
	}
	n.Coordination.SetDefaults(op.Levels{Mode: op.Strict}.Or(n.Coordination.Defaults()))
	if got := rows(); !slices.Equal(got, want[:3]) {
		t.Errorf("strict: %q, want %q", got, want[:3])
	}
	n.standIn(t, r, k, replicas[1], n.object(t, "v"))
	want[3] = `alone: fallback, alive, for "", hints 1`
	if got := rows(); !slices.Equal(got, want) {
		t.Errorf("strict, with a hint: %q, want %q", got, want)
	}
}
