package console

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func TestOutlookSaysWhetherDataIsAtRisk(t *testing.T) {
	const (
		safe    = "No data is at risk: the other nodes have every write that was acknowledged at the default level. "
		exposed = ": the latest writes may be nowhere else. "
		startN2 = "Start n2; if it runs, repair the network."
		onlyN2  = "Data is at risk if n2 does not return with its disk" + exposed + startN2
		both    = "Start n2 and n3; if they run, repair the network."
		neither = "Data is at risk if n2 and n3 do not return with their disks" + exposed + both
	)
	members := map[rune]Member{
		'a': {State: alive}, 'd': {State: dead}, 'j': {State: dead, Role: "joining"},
		'f': {State: alive, Figures: &Figures{Lacking: 1}}, 's': {State: suspect, Illness: "is slow", Figures: &Figures{}},
	}
	for _, c := range []struct {
		name, nodes  string // a letter of members for each node
		lost, copies int
		problem      Condition
		want         string
	}{
		{"all is well", "aaa", 0, 0, diskLow, ""},
		{"a degraded node", "asa", 0, 0, nodeIll, ""},
		{"a dead node without data", "aaaj", 0, 0, nodeDead, ""},
		{"one of three", "ada", 0, 0, nodeDead, safe + startN2},
		{"two of three", "add", 1, 0, majorityLost, neither},
		{"two that share no partition", "addaaa", 0, 0, nodeDead, safe + both},
		{"one is dead, and one is being filled", "adf", 0, 0, nodeDead, onlyN2},
		{"two are being filled", "aff", 0, 0, notReady, "Data may be at risk: too few replicas are known to be up to date. Stop no node, and follow the first problem."},
		{"one of a sloppy quorum", "adaaa", 0, 2, nodeDead, safe + startN2},
		{"a whole sloppy quorum", "addaa", 0, 2, nodeDead, neither},
		{"the level one", "ada", 0, 1, nodeDead, onlyN2},
		{"damage", "ada", 0, 0, damage, "Data may be at risk: a node has damaged records, which only other replicas can repair. Keep the disks of all nodes."},
		{"a full cache", "aaa", 0, 0, cacheFull, "No stored data is at risk: all nodes are alive. Follow the first problem."},
	} {
		o := Overview{View: View{Epoch: 1, Quorums: Quorums{Lost: c.lost}, SloppyCopies: c.copies}, Problems: []Problem{{Condition: c.problem}}}
		for i, letter := range c.nodes {
			m := members[letter]
			m.Name = fmt.Sprint("n", i+1)
			o.Members = append(o.Members, m)
		}
		if got := o.outlook(); got != c.want {
			t.Errorf("%s:\ngot  %q\nwant %q", c.name, got, c.want)
		}
	}
}

func TestOnlyPresentTroubleIsCritical(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, m := watch(t, nil, "a")
		expect := func(want ...string) {
			t.Helper()
			var got []string
			for _, p := range m.Overview(t.Context(), 0).Problems {
				got = append(got, fmt.Sprint(p.Severity, " ", p.Name))
			}
			equal(t, got, want...)
		}
		f.change(func() { f.sample.NotReady, f.sample.SlowDisk = "1 partition takes no writes", true })
		expect("warning DiskSlow", "info NotReady")
		time.Sleep(startTime + unwatchedEvery)
		expect("critical NotReady", "warning DiskSlow")
		f.change(func() { f.sample = Sample{Total: Counters{NoQuorum: 5}} })
		expect("critical NoQuorum")
		time.Sleep(acuteTime + time.Second)
		expect("warning NoQuorum")
	})
}
