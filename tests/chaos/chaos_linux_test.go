package chaos

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"kvstore/tests/lab"
	"kvstore/tests/need"
	"kvstore/tests/process"
)

var (
	duration = flag.Duration("for", 20*time.Second, "how long all of it takes, about; the package comment says how the tests share it")
	seed     = flag.Uint64("seed", 1, "which faults; 0 chooses")
	disturb  = flag.String("disturb", "restart,join,kill,weight,pause,leave", "what happens to nodes under pipelines, in any order; nothing for none")
	clients  = flag.String("clients", "", "which clients pipeline, such as pairs,log; nothing for all")
	keepFlag = flag.Bool("keep", false, "keep logs, history and data though nothing is wrong")
)

func TestMain(m *testing.M) {
	if need.IsQuick() {
		os.Exit(m.Run())
	}
	inside, code, err := lab.Enter()
	switch {
	case err != nil:
		fmt.Fprintln(os.Stderr, "chaos cannot run:", err)
		code = 1
	case inside:
		process.Main(m)
	}
	os.Exit(code)
}

// defaultRoles returns the clients of most tests.
func defaultRoles() []role {
	strict := []string{"r", "quorum", "w", "quorum", "strict"}
	return []role{
		{name: "registers", count: 2, levels: strict, work: useRegisters("register")},
		{name: "strict keys", count: 2, levels: strict, work: func() func(*client) { return useWorkload }},
		{name: "locks", count: 2, levels: strict, work: func() func(*client) { return useLock }},
		{name: "sets", count: 2, work: useSets},
		{name: "owners", count: 2, work: func() func(*client) { return useOwned }},
		{name: "counters", count: 2, work: func() func(*client) { return useCounters }},
	}
}

// TestChaos injects faults of the network, processes and disks.
func TestChaos(t *testing.T) {
	need.Root(t)
	tr := newTrial(t, defaultRoles(), *duration/4)
	tr.w.smallDisk = diskNode
	tr.startCluster(nodeCount, append(tlsOfOddSeeds(t, tr.seed), dynamo)...)
	faults := plan(tr.seed, *duration/4)
	tr.runClients(func() { tr.w.runFaults(t.Context(), faults) })
	tr.verify()
	var count [kinds]int
	for _, f := range faults {
		count[f.kind]++
	}
	var text strings.Builder
	for k, n := range count {
		if n > 0 {
			fmt.Fprintf(&text, " %v %d,", kind(k), n)
		}
	}
	t.Logf("%d faults:%s", len(faults), strings.TrimSuffix(text.String(), ","))
	tr.report()
}

// tlsOfOddSeeds returns the settings that encrypt the connections between nodes, for half of the seeds.
func tlsOfOddSeeds(t *testing.T, seed uint64) []string {
	if seed%2 == 0 {
		return nil
	}
	cert, key, err := lab.WriteCertificate(t.TempDir(), lab.FirstIP())
	if err != nil {
		t.Fatal(err)
	}
	return []string{"cluster.tls_cert=" + cert, "cluster.tls_key=" + key, "cluster.tls_ca=" + cert}
}
