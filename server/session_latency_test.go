package server

import (
	"testing"
	"time"

	"kvstore/cluster/op"
	"kvstore/server/command"
)

func TestLatencyIncludesTheWaitBehindEarlierCommands(t *testing.T) {
	both(t, func(t *testing.T, o Options) {
		const heldBucket = 13
		o.Env = new(command.Env)
		f := newFake()
		f.hold, f.came = func(r *op.Request) bool { return r.Op.Write }, make(chan struct{}, 1)
		c := dial(t, serve(t, f, o))
		c.send(cmd("SET", "a", "v") + cmd("GET", "b") + cmd("PING"))
		<-f.came
		time.Sleep(time.Microsecond << heldBucket)
		f.release(0)
		c.ask("", "+OK\r\n$-1\r\n+PONG\r\n")
		counts, late := o.Env.Stats.Latency.Counts(), int64(0)
		for _, n := range counts[heldBucket:] {
			late += n
		}
		if late != 3 {
			t.Errorf("three commands have waited, and the histogram is %v", counts)
		}
	})
}
