package node_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"kvstore/cluster/node"
	"kvstore/cluster/op"
	"kvstore/server/command"
)

// alone opens a node that is a ring by itself, on the real file system.
func alone(t testing.TB) *node.Node {
	t.Helper()
	return aloneAt(t, "127.0.0.1:0")
}

// aloneAt is alone at an address of gossip.
func aloneAt(t testing.TB, gossip string) *node.Node {
	t.Helper()
	o := node.Options{
		Dir: t.TempDir(), Name: "alone", RPC: "127.0.0.1:0", Gossip: gossip, Client: "127.0.0.1:0",
		Ops: map[string]*op.Op{}, Logger: zerolog.Nop(),
	}
	n, err := node.Open(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := n.Shutdown(context.Background()); err != nil {
			t.Error(err)
		}
	})
	<-n.Joined()
	return n
}

// finished is a request that ends inside Submit, unless the disk holds up the clock.
type finished struct {
	op.Request
	ended atomic.Bool
}

func (f *finished) Complete(*op.Request) { f.ended.Store(true) }

// run runs a command again and again on a few keys that are in memory.
func run(t testing.TB, n *node.Node, name string, words ...string) (again func()) {
	operation := command.NewTable().Lookup([]byte(name)).Op
	const keys = 1000
	commands := make([][][]byte, keys)
	for i := range commands {
		commands[i] = append(commands[i], []byte(name), fmt.Appendf(nil, "key:%012d", i))
		for _, w := range words {
			commands[i] = append(commands[i], []byte(w))
		}
	}
	f := &finished{Request: op.Request{Op: operation, Proto: 2}}
	f.Done = f
	i := 0
	return func() {
		args := commands[i%keys]
		i++
		f.Key, f.Args = args[1], args
		n.Requests.Submit(&f.Request)
		n.Requests.EndTurn()
		for !f.ended.Swap(false) {
			time.Sleep(time.Millisecond)
		}
		if f.Err != nil {
			t.Fatalf("%s: %v", name, f.Err)
		}
	}
}

const value64 = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"

func BenchmarkSet(b *testing.B) {
	again := run(b, alone(b), "set", value64)
	b.ReportAllocs()
	for b.Loop() {
		again()
	}
}

func BenchmarkGet(b *testing.B) {
	n := alone(b)
	set, again := run(b, n, "set", value64), run(b, n, "get")
	for range 1000 {
		set()
	}
	b.ReportAllocs()
	for b.Loop() {
		again()
	}
}

func TestSetAndGetAllocateNothing(t *testing.T) {
	n := alone(t)
	for _, again := range []func(){run(t, n, "set", value64), run(t, n, "get")} {
		for range 2000 {
			again()
		}
		// A flush in the background allocates now and then.
		if allocs := testing.AllocsPerRun(5000, again); allocs > 0.2 && !raceEnabled {
			t.Errorf("%v allocations per operation", allocs)
		}
	}
}
