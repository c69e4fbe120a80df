package pubsub

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/storage/budget"
)

func TestMessagesOutlastAFault(t *testing.T) {
	for name, setFault := range map[string]func(n *network, isOn bool){
		"cut": func(n *network, isOn bool) { n.setLink(0, 1, !isOn) },
		"stall": func(n *network, isOn bool) {
			if n.stopped = 0; isOn {
				n.stopped = 1
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNetwork(t, 2)
				gateway := n.subscribe(t, 1, Channel, "old")
				n.publish(0, Channel, "old", "1")
				setFault(n, true)
				_, _ = n.hubs[1].Subscribe(Channel, "new", gateway, 0)
				n.hubs[1].Sync(func() {})
				n.pass(2 * silentAfter)
				n.publish(0, Channel, "new", "2")
				n.publish(0, Channel, "old", "3")
				n.pass(10 * time.Second)
				setFault(n, false)
				n.publish(0, Channel, "new", "4")
				n.pass(2 * tellEvery)
				gateway.expect(t, "old 1", "new 2", "old 3", "new 4")
				if size := n.hubs[0].outbox.size; size != 0 {
					t.Errorf("the outbox still has %d bytes", size)
				}
			})
		})
	}
}

func TestOutboxKeepsToTheBudget(t *testing.T) {
	const fitting = 7
	budget.Set(func() int64 { return roomShare * (fitting + 1) * window })
	defer budget.Set(nil)
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, 2)
		early, late := n.subscribe(t, 1, Channel, "early"), n.subscribe(t, 1, Channel, "late")
		n.setLink(0, 1, false)
		n.hubs[0].Publish(Channel, []byte("early"), make([]byte, window))
		for range fitting {
			n.hubs[0].Publish(Channel, []byte("late"), make([]byte, window))
		}
		n.setLink(0, 1, true)
		n.settle()
		if early.expect(t, "closed"); len(late.got) != fitting {
			t.Errorf("got %.8q, want %d messages", late.got, fitting)
		}
	})
}

func TestLongOutboxKeepsItsOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, 2)
		r := n.subscribe(t, 1, Channel, "c")
		for _, length := range []int{chunkLength, 1, 3 * chunkLength} {
			var want []string
			n.setLink(0, 1, false)
			for i := range length {
				n.publish(0, Channel, "c", fmt.Sprint(i))
				want = append(want, fmt.Sprint("c ", i))
			}
			n.setLink(0, 1, true)
			n.pass(tellEvery)
			r.expect(t, want...)
		}
	})
}

func TestNewProcessGetsNoMessagesOfItsPredecessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, 2)
		n.subscribe(t, 1, Channel, "c")
		n.setLink(0, 1, false)
		n.publish(0, Channel, "c", "given up")
		n.pass(2 * keepFor)
		n.publish(0, Channel, "c", "kept")
		n.hubs[1] = n.newHub(t, 1)
		n.setLink(0, 1, true)
		n.settle()
		fresh := n.subscribe(t, 1, Channel, "c")
		n.setLink(0, 1, false)
		n.setLink(0, 1, true)
		n.settle()
		fresh.expect(t)
	})
}

func TestMessageOfATransactionComesOnceAfterABusyCut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, 2)
		r := n.subscribe(t, 1, Channel, "c")
		e := n.hubs[0].Address(Channel, []byte("c"))
		n.setLink(0, 1, false)
		for _, h := range n.hubs {
			h.PublishTo(e, Channel, []byte("c"), []byte("1"))
		}
		for number := range uint64(2 * leastRemembered) {
			n.hubs[1].delivered.add(number)
		}
		n.setLink(0, 1, true)
		n.settle()
		r.expect(t, "c 1")
	})
}
