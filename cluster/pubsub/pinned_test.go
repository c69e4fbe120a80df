package pubsub

import (
	"encoding/binary"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/coordinator/nodestate"
	"kvstore/cluster/internal/codec"
	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/cluster/rpc/wire"
	"kvstore/tests/pinned"
)

// withoutLaterFields cuts off what later protocols have appended to a notice of release 0.1.0.
func withoutLaterFields(what notice, body []byte) []byte {
	switch what {
	case noticeBegin:
		_, size := binary.Uvarint(body)
		return body[:size]
	case noticeAck:
		return nil
	}
	return body
}

// undated returns a notice without what 0.9.0 has added for dates.
func undated(m wire.Message) wire.Message {
	switch notice(m.Method) {
	case noticeBegin:
		m.Body = m.Body[:len(m.Body)-1]
	case noticeResume, noticeResumed: // their number is an offset, behind the longer noticeBegin
		number, size := binary.Uvarint(m.Body)
		m.Body = append(binary.AppendUvarint(nil, number-1), m.Body[size:]...)
	case noticeDated:
		r := codec.NewReader(m.Body)
		_, _ = r.Uvarint(), r.Uvarint()
		m.Method, m.Body = uint8(noticeKept), r.Rest()
	}
	return m
}

// unwrapped returns the notice within a noticeKept, or any other one as it is.
func unwrapped(m wire.Message) (notice, []byte) {
	if m = undated(m); notice(m.Method) != noticeKept {
		return notice(m.Method), m.Body
	}
	_, size := binary.Uvarint(m.Body)
	return notice(m.Body[size]), m.Body[size+1:]
}

func TestPinnedNotices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, n := pinned.Open(t), newNetwork(t, 2)
		a, b := n.hubs[0], n.hubs[1]
		a.o.EndTurn = func() {}
		step := func(name string, do func()) {
			do()
			for seen := map[string]bool{}; len(n.queue) > 0; {
				next := n.queue[0]
				n.queue = n.queue[1:]
				what, body := unwrapped(next.m)
				if name := fmt.Sprintf("%s, notice %d from %d", name, what, next.from); !seen[name] && what <= noticeDeposit {
					seen[name] = true
					p.Check(name, withoutLaterFields(what, body))
				}
				n.hubs[next.to-1].Receive(next.from, &next.m)
			}
		}
		k := replica.Key{DB: 1, Name: []byte("key")}
		step("interest", func() { _, _ = a.Subscribe(Pattern, "n*", new(recorder), 0) })
		step("connection", func() { a.PeerDown(2); b.PeerDown(1); a.PeerUp(2); b.PeerUp(1) })
		step("shard channel", func() { _, _ = a.Subscribe(Shard, "s", new(recorder), 0) })
		step("channel", func() { _, _ = a.Subscribe(Channel, "c", new(recorder), 0) })
		step("probe", func() { a.Sync(func() {}) })
		step("message", func() { b.Publish(Channel, []byte("news"), []byte("text")) })
		step("cache", func() { a.SetCache(new(recorder)) })
		step("read", func() { b.Read(1, 5, k.Name) })
		step("waiter", func() { _, _ = a.Wait([]Queue{QueueOf(k.DB, k.Name, true)}, func() {}) })
		step("change", func() {
			b.Written(&nodestate.Change{Key: k, Writer: nodestate.Writer{Node: 1, Client: 5, Request: 6}})
		})
		step("store", func() { k.Token = ring.TokenOf(k.DB, k.Name); b.Stored(k, false) })
		step("deposit", func() { a.Deposit([]byte("item")) })
		p.Check("methods", fmt.Append(nil, noticeBegin, noticeSnapshot, noticeInterest, noticeProbe, noticeMessage, noticeChanged, noticeRead,
			noticeStored, noticePart, noticeAck, noticeRestart, noticeDeposit))
	})
}

func TestPinned060Notices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, n := pinned.Open(t), newNetwork(t, 2)
		p.Check("methods", fmt.Append(nil, noticeNumbered, noticeRedirected, noticeNoListener))
		sent := func() []byte { _, body := unwrapped(n.queue[len(n.queue)-1].m); return body }
		n.hubs[0].PublishTo(Envelope("a number\x02\x00\x00\x00\x00\x00\x00\x00"), Channel, []byte("news"), []byte("text"))
		p.Check("numbered", sent())
		n.hubs[0].RouteTo(2, 300).Send([]byte("head"), []byte("key"))
		p.Check("redirected", sent())
	})
}

func TestPinned070Notices(t *testing.T) {
	p := pinned.Open(t)
	p.Check("methods", fmt.Append(nil, 16, noticePassOn, noticePassed, noticeReported))
	p.Check("passed on", wrap(noticePassOn, 300, uint8(noticeReported), 2, []byte("body")).Body)
}

// A subscriber's node misses a message during a cut, and asks for it.
func TestPinned080Notices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, n := pinned.Open(t), newNetwork(t, 2)
		p.Check("methods", fmt.Append(nil, noticeKept, noticeOrdinal, noticeResume, noticeResumed))
		subscriber := n.subscribe(t, 0, Channel, "news")
		publish := func(channel string) { n.hubs[1].Publish(Channel, []byte(channel), []byte("text")) }
		step := func(name string, do func()) {
			do()
			for seen := map[string]bool{}; len(n.queue) > 0; {
				next := n.queue[0]
				n.queue = n.queue[1:]
				m := undated(next.m)
				if name := fmt.Sprintf("%s, notice %d from %d", name, m.Method, next.from); !seen[name] {
					seen[name] = true
					if notice(next.m.Method) == noticeAck && next.from == 2 {
						next.m.Body[0] = 1 // that release says there that it has published, which only older ones read
					}
					p.Check(name, m.Body)
				}
				n.hubs[next.to-1].Receive(next.from, &next.m)
			}
		}
		step("message", func() { publish("news") })
		step("numbered", func() {
			n.hubs[1].PublishTo(Envelope("a number\x01\x00\x00\x00\x00\x00\x00\x00"), Channel, []byte("news"), []byte("text"))
		})
		step("ordinal", func() { time.Sleep(tellEvery); n.hubs[1].check() })
		step("cut", func() { n.setLink(0, 1, false); publish("news"); n.setLink(0, 1, true) })
		subscriber.expect(t, "news text", "news text", "news text")
	})
}

func TestPinned090Notices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, n := pinned.Open(t), newNetwork(t, 2)
		subscriber := n.subscribe(t, 0, Channel, "news")
		step := func(name string, want notice, do func()) {
			do()
			for isSeen := false; len(n.queue) > 0; {
				next := n.queue[0]
				n.queue = n.queue[1:]
				if notice(next.m.Method) == want && next.from == 2 && !isSeen {
					isSeen = true
					p.Check(name, append([]byte{next.m.Method}, next.m.Body...))
				}
				n.hubs[next.to-1].Receive(next.from, &next.m)
			}
		}
		publish := func() { n.hubs[1].Publish(Channel, []byte("news"), []byte("text")) }
		step("message", noticeDated, publish)
		step("beginning", noticeBegin, func() { n.setLink(0, 1, false); n.setLink(0, 1, true) })
		step("late message", noticeDated, func() { n.setLink(0, 1, false); publish(); time.Sleep(time.Second); n.setLink(0, 1, true) })
		subscriber.expect(t, "news text", "news text")
	})
}

// A process inherits a debt, and tells its creditor.
func TestPinned0100Debts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, h := pinned.Open(t), newNetwork(t, 2).hubs[0]
		h.o.Debts = []byte{2, 0xac, 0x02} // process 300 of node 2
		h.inheritDebts()
		s := &h.peers[2].out
		p.Check("beginning", s.beginning())
		s.silent.Store(true)
		p.Check("list", h.Debts())
	})
}
