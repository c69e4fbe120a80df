package server

import (
	"slices"
	"strings"
	"testing"

	"kvstore/cluster/op"
)

// The fake keeps all effects, so a SETNX that runs again fails.
func TestDeposedLeaderRunsTheRestOfItsBurstsAgain(t *testing.T) {
	type outcome struct {
		err       error
		committed int32
	}
	deposed := func(committed int32) outcome { return outcome{op.ErrDeposed, committed} }
	for _, c := range []struct {
		name, commands string
		outcomes       []outcome
		want           string
	}{
		{"a part stands", "setnx a x;setnx b x;setnx c x;get c", []outcome{deposed(1)}, ":1 :0 :0 x"},
		{"all stands", "setnx a x;setnx b x", []outcome{deposed(2)}, ":1 :1"},
		{"a later read runs again", "setnx a x;select 0;get a", []outcome{deposed(0), {}}, ":0 +OK x"},
		{"a later entry confirms a read", "get a;select 0;setnx a x", []outcome{deposed(0), {nil, 1}}, "$-1 +OK :1"},
		{"each burst has its database", "setnx a x;setnx b x;select 1;setnx a x", []outcome{deposed(0), deposed(0)}, ":0 :0 +OK :0"},
		{"a series waits", "setnx a x;setnx cold x;get a", []outcome{deposed(0)}, ":0 :1 x"},
		{"a single command waits", "setnx a x;quorum call all - get a", []outcome{deposed(0)}, ":0 x"},
		{"no read passes a write in doubt", "get a;select 0;setnx a x", []outcome{deposed(0), {op.ErrTimeout, 0}}, "-TIMEOUT +OK -TIMEOUT"},
	} {
		t.Run(c.name, func(t *testing.T) {
			l, _, p := openLeader(t, Options{})
			replies := p.send(strings.ReplaceAll(c.commands, ";", "\n") + "\n")
			bursts := l.bursts
			l.bursts = nil
			for i, burst := range slices.Backward(bursts) {
				burst.Err, burst.Burst.Committed = c.outcomes[i].err, c.outcomes[i].committed
				l.complete(burst)
				replies += p.take()
			}
			lines := strings.Split(replies+l.answer(p), "\r\n")
			for i := range lines {
				lines[i], _, _ = strings.Cut(lines[i], " ")
			}
			expectWords(t, strings.Join(lines, "\r\n"), c.want)
		})
	}
}

// While only one write of a packet has begun, a client that leaves has it withdrawn.
func TestFirstWriteOfAPacketMayFollowAReadInItsBurst(t *testing.T) {
	for _, commands := range []string{"set b 1\n", "get a\nset b 1\n", "get a\nget a\nset cold 1\n"} {
		_, _, p := openLeader(t, Options{})
		p.send(commands + "keys *\nset c 1\n")
		if s := p.session.(*session); s.isBound() || !s.pipe.Queue.IsPending(s.packet.firstWrite) {
			t.Errorf("after %q the packet is bound, or has lost its write", commands)
		}
	}
}

// A packet with several writes stays bound when the next one arrives, wherever its commands have got their entries.
func TestPacketBindsAllItsCommandsInABurst(t *testing.T) {
	for next, want := range map[string]uint64{"get d\n": 1, "mget d e\n": 3} {
		_, _, p := openLeader(t, Options{})
		s := p.session.(*session)
		const first = "set a 1\nset b 1\nset c 1\n"
		s.packet = packet{left: len(first), isShort: true, writes: 2}
		if p.send(first + next); s.packet.boundBefore != want {
			t.Errorf("before %q the entries up to %d are bound, want %d", next, s.packet.boundBefore, want)
		}
	}
}
