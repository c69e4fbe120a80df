package pubsub

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/ring"
)

func (n *network) publish(node int, kind Kind, channel, payload string) {
	n.hubs[node].Publish(kind, []byte(channel), []byte(payload))
}

func withTwoNodes(t *testing.T, test func(t *testing.T, n *network)) {
	synctest.Test(t, func(t *testing.T) { test(t, newNetwork(t, 2)) })
}

func TestOnlySubscribersOfLostMessagesAreClosed(t *testing.T) {
	withTwoNodes(t, func(t *testing.T, n *network) {
		whole, onItsWay := n.subscribe(t, 1, Channel, "whole"), n.subscribe(t, 1, Channel, "way")
		pattern, shard, namesake := n.subscribe(t, 1, Pattern, "n*"), n.subscribe(t, 1, Shard, "s"), n.subscribe(t, 1, Channel, "s")
		atSender := n.subscribe(t, 0, Channel, "way")
		n.publish(0, Channel, "whole", "1")
		n.settle()
		n.publish(0, Channel, "way", "2")
		n.setLink(0, 1, false)
		late := n.subscribe(t, 1, Channel, "late")
		n.publish(0, Shard, "s", "3")
		if receivers := n.hubs[0].Publish(Channel, []byte("news"), nil); receivers != 0 {
			t.Errorf("%d receivers at a lost node", receivers)
		}
		n.pass(time.Minute)
		n.setLink(0, 1, true)
		n.settle()
		for _, r := range []*recorder{onItsWay, pattern, shard, late} {
			r.expect(t, "closed")
		}
		n.setLink(0, 1, false)
		n.setLink(0, 1, true)
		n.settle()
		whole.expect(t, "whole 1")
		atSender.expect(t, "way 2")
		for _, r := range []*recorder{namesake, onItsWay, late} {
			r.expect(t)
		}
	})
}

func TestNewProcessClosesSubscribersOnlyIfItHasServedWithoutThem(t *testing.T) {
	for _, hasServed := range []bool{false, true} {
		withTwoNodes(t, func(t *testing.T, n *network) {
			before := n.subscribe(t, 1, Channel, "before")
			n.setLink(0, 1, false)
			during := n.subscribe(t, 1, Channel, "during")
			n.pass(time.Minute)
			n.hubs[0] = n.newHub(t, 0)
			var want []string
			if n.hubs[0].Meet([]ring.Member{{ID: 2}}); hasServed {
				n.hubs[0].PeerAway(2)
				n.publish(0, Channel, "any", "")
				n.pass(2 * keepFor)
				want = []string{"closed"}
			}
			for range 2 {
				n.setLink(0, 1, true)
				n.pass(time.Second)
				before.expect(t, want...)
				during.expect(t, want...)
				n.setLink(0, 1, false)
				want = nil
			}
		})
	}
}

func TestNodeThatHasPublishedNothingClosesNoNewSubscriber(t *testing.T) {
	withTwoNodes(t, func(t *testing.T, n *network) {
		n.hubs[0].SetEvents("KA")
		n.publish(0, Channel, "c", "before")
		n.setLink(0, 1, false)
		n.pass(time.Second)
		messages, events := n.subscribe(t, 1, Channel, "c"), n.subscribe(t, 1, Pattern, "__key*")
		n.pass(time.Minute)
		n.setLink(0, 1, true)
		n.settle()
		messages.expect(t)
		events.expect(t, "closed")
	})
}

func TestMessagesGoRoundACutLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, 3)
		a, b := n.subscribe(t, 0, Channel, "c"), n.subscribe(t, 1, Channel, "c")
		n.setLink(0, 1, false)
		for _, isUp := range []bool{false, true} {
			if isUp {
				n.setLink(0, 1, true)
			}
			n.pass(time.Minute)
			n.publish(0, Channel, "c", "1")
			n.settle()
			n.publish(1, Channel, "c", "2")
			n.settle()
			a.expect(t, "c 1", "c 2")
			b.expect(t, "c 1", "c 2")
		}
	})
}

func TestNodeWithoutAnyOtherClosesItsSubscribersOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, 3)
		alone, other := n.subscribe(t, 0, Channel, "c"), n.subscribe(t, 1, Channel, "c")
		n.setLink(0, 1, false)
		n.setLink(0, 2, false)
		n.pass(cutOffFor - checkEvery)
		alone.expect(t)
		n.pass(checkEvery)
		alone.expect(t, "closed")
		n.pass(time.Minute)
		alone.expect(t)
		other.expect(t)
	})
}

// Links fail, nodes stand still and sends are refused. Each subscriber has all messages since its confirmation, in their order.
// It may be closed instead only if an outbox is too small.
func TestNoGapIsSilent(t *testing.T) {
	type client struct {
		*recorder
		channel string
		want    []string
	}
	kept := 0
	for seed := range uint64(400) {
		synctest.Test(t, func(t *testing.T) {
			random, n := rand.New(rand.NewPCG(seed, 0)), newNetwork(t, 3)
			isShort := seed%5 == 3
			var confirmed []*client
			n.refuses = func() bool { return seed%2 == 0 && random.IntN(40) == 0 }
			for step := range 80 {
				i, channel := random.IntN(3), fmt.Sprint("c", random.IntN(8))
				switch draw, other := random.IntN(20), (i+1)%3; {
				case draw < 4:
					c := &client{recorder: new(recorder), channel: channel}
					_, _ = n.hubs[i].Subscribe(Channel, channel, c, 0)
					n.hubs[i].Sync(func() { confirmed = append(confirmed, c) })
				case draw < 12:
					message := fmt.Sprintf("%d:%02d", i, step)
					for _, c := range confirmed {
						if c.channel == channel {
							c.want = append(c.want, channel+" "+message)
						}
					}
					if isShort {
						n.hubs[i].outbox.limit = 3 * keptSize
					}
					n.publish(i, Channel, channel, message)
				case draw == 12:
					n.setLink(i, other, n.cut[[2]ring.NodeID{n.hubs[i].Self(), n.hubs[other].Self()}])
				case draw == 13:
					n.stopped = ring.NodeID(random.IntN(6))
				default:
					n.pass(time.Duration(random.IntN(4)) * checkEvery)
				}
			}
			n.refuses, n.stopped = nil, 0
			for i := range 3 {
				if n.cut[[2]ring.NodeID{n.hubs[i].Self(), n.hubs[(i+1)%3].Self()}] {
					n.setLink(i, (i+1)%3, true)
				}
			}
			n.pass(3 * silentAfter)
			for _, c := range confirmed {
				if slices.Contains(c.got, "closed") {
					if !isShort {
						t.Errorf("seed %d: a subscriber is closed", seed)
					}
					continue
				}
				sender := func(m string) int { return int(m[len("c0 ")]) }
				slices.SortStableFunc(c.got, func(a, b string) int { return sender(a) - sender(b) })
				if !slices.Equal(c.got, slices.Compact(slices.Sorted(slices.Values(c.got)))) {
					t.Errorf("seed %d: messages repeat or change their order: %q", seed, c.got)
				}
				if kept++; slices.ContainsFunc(c.want, func(m string) bool { return !slices.Contains(c.got, m) }) {
					t.Errorf("seed %d: a subscriber has got %q, want %q", seed, c.got, c.want)
				}
			}
		})
	}
	if kept < 500 {
		t.Errorf("only %d subscribers have stayed", kept)
	}
}
