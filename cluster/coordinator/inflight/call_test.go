package inflight

import (
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/coordinator/message"
	"kvstore/cluster/rpc/wire"
)

func TestCallEnds(t *testing.T) {
	answer := func(number uint64) func(*Table, uint64) {
		return func(p *Table, id uint64) {
			p.Find(id).Receive(id, 7, &wire.Message{Digest: number, Body: []byte("yes")})
		}
	}
	for _, c := range []struct {
		name  string
		event func(p *Table, id uint64)
		want  error
		after time.Duration
	}{
		{"answer", answer(2), nil, 0},
		{"answer to an earlier request", answer(1), message.ErrPeerLost, 3 * time.Second},
		{"its node is lost", func(p *Table, _ uint64) { p.Lost(7) }, message.ErrPeerLost, 0},
		{"another node is lost", func(p *Table, _ uint64) { p.Lost(8) }, message.ErrPeerLost, 3 * time.Second},
		{"this node stops", func(p *Table, _ uint64) { p.WakeAll(WakeDeadline) }, message.ErrPeerLost, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			p, call, began := new(Table), new(Call), time.Now()
			call.Open(p, 7, func(m *wire.Message) (uint64, []byte, error) { return m.Digest, m.Body, nil })
			defer call.Close()
			c.event(p, call.Expect(2))
			body, err := call.Await(time.Second, func() time.Duration { return 3*time.Second - time.Since(began) })
			if took := time.Since(began); err != c.want || took != c.after || call.IsBroken() == (string(body) == "yes") {
				t.Errorf("%s: %q, %v after %v; broken: %v", c.name, body, err, took, call.IsBroken())
			}
		})
	}
}

func TestCallerThatComesLateGetsItsAnswer(t *testing.T) {
	for range 100 { // a select chooses by chance
		var p Table
		var c Call
		c.Open(&p, 2, func(*wire.Message) (uint64, []byte, error) { return 1, nil, nil })
		c.Receive(c.Expect(1), 2, &wire.Message{})
		if _, err := c.Await(-time.Second, func() time.Duration { return 0 }); err != nil || c.IsBroken() {
			t.Fatalf("%v; the node is given up: %v", err, c.IsBroken())
		}
	}
}
