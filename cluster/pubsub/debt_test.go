package pubsub

import (
	"testing"
	"time"

	"kvstore/cluster/ring"
)

func TestRestartClosesOnlyTheSubscribersThatItLeavesBehind(t *testing.T) {
	cut := func(n *network) { n.setLink(0, 1, false) }
	stall := func(n *network) { n.stopped = 2 }
	publish := func(n *network) { n.publish(0, Channel, "c", "m") }
	heal := func(n *network) { n.setLink(0, 1, true) }
	for name, c := range map[string]struct {
		steps []func(*network)
		want  []string
	}{
		"the stream flows":      {[]func(*network){publish}, []string{"c m"}},
		"a cut":                 {[]func(*network){cut, publish}, []string{"closed"}},
		"a stall":               {[]func(*network){stall, publish}, []string{"closed"}},
		"a cut without message": {[]func(*network){publish, cut}, []string{"c m"}},
		"a cut that has ended":  {[]func(*network){cut, publish, heal}, []string{"c m"}},
	} {
		t.Run(name, func(t *testing.T) {
			withTwoNodes(t, func(t *testing.T, n *network) {
				subscriber := n.subscribe(t, 1, Channel, "c")
				for _, step := range c.steps {
					step(n)
					n.pass(2 * time.Second)
				}
				for _, want := range [][]string{c.want, nil} { // a debt is told once
					debts := n.hubs[0].Debts()
					cut(n)
					o := n.newHub(t, 0).o
					o.Debts = debts
					n.hubs[0], n.stopped = New(o), 0
					n.hubs[0].Meet([]ring.Member{{ID: 2}})
					heal(n)
					n.pass(time.Second)
					subscriber.expect(t, want...)
				}
			})
		})
	}
}
