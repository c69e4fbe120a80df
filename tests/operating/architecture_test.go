//go:build foreign

package operating

import (
	"flag"
	"slices"
	"testing"

	"kvstore/tests/process"
)

var foreign = flag.String("foreign", "", "this program, built for another architecture; tests/arm64 passes it")

func TestDataOfTheOtherArchitecture(t *testing.T) {
	programs := []string{process.Binary(), *foreign}
	for i, writer := range programs {
		c := contents()[previous].and(nil, nil, patient...)
		n := c.newNode(t)
		c.storeAndCrash(t, n, writer)
		n.Program = programs[1-i]
		c.opensWhole(t, n)
	}
}

func TestClusterWithTheOtherArchitecture(t *testing.T) {
	program, c := *foreign, contents()[previous]
	for profile, partitions := range partitionsOf {
		t.Run(profile, func(t *testing.T) {
			settings := []string{"cluster.profile=" + profile, "cluster.partitions=" + partitions}
			nodes := startProgram(t, process.Binary(), slices.Concat(settings, c.settings)...)
			w, strict := startWriter(t, nodes), startRounds(t, nodes, writeStrictKeys)
			for _, n := range nodes[:2] {
				n.Stop()
				w.awaitWrites(100)
				n.Program = program
				n.Start()
				awaitLevel(t, nodes)
				strict.awaitWrites(10)
				publishes(t, n, nodes[2])
			}
			w.stopWithoutErrors()
			strict.stopWithoutErrors()
			expectAll(t, process.Dial(t, nodes[0].Client), c.writes)
			expectAll(t, process.Dial(t, nodes[2].Client), c.reads)
			checkKeys(t, nodes[1], "ALL", w.count())
		})
	}
}
