package pubsub

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestSubscriberSkipsOlderMessages(t *testing.T) {
	setLink := func(n *network, isOn bool) { n.setLink(0, 1, !isOn) }
	for name, c := range map[string]struct {
		nodes    int
		setFault func(n *network, isOn bool)
	}{
		"in the outbox": {2, setLink},
		"on a detour":   {3, func(n *network, _ bool) { setLink(n, true) }},
		"in the socket": {2, func(n *network, isOn bool) {
			if n.stopped = 0; isOn {
				n.stopped = 2
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNetwork(t, c.nodes)
				old := n.subscribe(t, 1, Channel, "c")
				c.setFault(n, true)
				n.publish(0, Channel, "c", "before")
				time.Sleep(time.Millisecond)
				same, other := n.subscribe(t, 1, Channel, "c"), n.subscribe(t, 1, Pattern, "*")
				n.publish(0, Channel, "c", "after")
				time.Sleep(time.Second)
				c.setFault(n, false)
				n.pass(2 * silentAfter)
				old.expect(t, "c before", "c after")
				same.expect(t, "c after")
				other.expect(t, "c after")
			})
		})
	}
}

// The subscriber may have read the value from before the message.
func TestMessageOfAnotherDataCentreIsNewWhenItArrives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := (&network{isApart: true}).start(t, 2)
		n.subscribe(t, 1, Channel, "c")
		n.publish(0, Channel, "c", "changed")
		time.Sleep(time.Millisecond)
		late := n.subscribe(t, 1, Channel, "c")
		n.hubs[0].peer(2).out.release(time.Now())
		n.settle()
		late.expect(t, "c changed")
	})
}
