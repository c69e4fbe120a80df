package server

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"kvstore/cluster/op"

	"github.com/tidwall/redcon"

	"kvstore/tests/need"
)

// TestPipelineModel completes requests in a random order. The replies must come in the order of the
// commands, and each must be the same as for a single client that sends one command after another.
func TestPipelineModel(t *testing.T) {
	need.Long(t)
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 1))
		f := newFake()
		f.hold = func(*op.Request) bool { return r.IntN(3) > 0 }
		f.waits = func() bool { return r.IntN(2) == 0 }
		_, p := open(t, f, Options{MaxParked: 3 + r.IntN(40), MaxDeferred: 1 + r.IntN(1000)})
		var in, want strings.Builder
		model := map[string]string{}
		for i := range 200 {
			key := fmt.Sprint("k", r.IntN(8))
			switch r.IntN(10) {
			case 0, 1, 2:
				model[key] = fmt.Sprint(i)
				in.WriteString(cmd("SET", key, model[key]))
				want.WriteString("+OK\r\n")
			case 3, 4, 5:
				in.WriteString(cmd("GET", key))
				want.Write(bulk(model, key))
			case 6:
				other := fmt.Sprint("k", r.IntN(8))
				in.WriteString(cmd("MGET", key, other))
				want.WriteString("*2\r\n" + string(bulk(model, key)) + string(bulk(model, other)))
			case 7: // a key that is named twice counts once
				other := fmt.Sprint("k", r.IntN(8))
				n := 0
				for _, k := range []string{key, other, key} {
					if _, there := model[k]; there {
						n++
					}
					delete(model, k)
				}
				in.WriteString(cmd("DEL", key, other, key))
				want.WriteString(fmt.Sprintf(":%d\r\n", n))
			case 8:
				other := fmt.Sprint("k", r.IntN(8))
				in.WriteString(cmd("MSET", key, "first", other, "second", key, fmt.Sprint(i)))
				model[other], model[key] = "second", fmt.Sprint(i)
				want.WriteString("+OK\r\n")
			case 9:
				in.WriteString(cmd("NOSUCH"))
				want.WriteString("-ERR unknown command 'NOSUCH', with args beginning with: \r\n")
			}
		}
		var got strings.Builder
		for rest := in.String(); len(rest) > 0 || f.waitingRequests() > 0; {
			if n := min(len(rest), r.IntN(300)); n > 0 {
				got.WriteString(p.send(rest[:n]))
				rest = rest[n:]
			}
			for range r.IntN(4) {
				if n := f.waitingRequests(); n > 0 {
					f.release(pickInOrder(r, f))
				}
			}
			got.WriteString(p.take())
		}
		if got.String() != want.String() {
			t.Fatalf("seed %d:\n got %q\nwant %q", seed, got.String(), want.String())
		}
	}
}

// pickInOrder picks a random held request that is the oldest on its key, because nodes keep the
// order of requests on one key.
func pickInOrder(r *rand.Rand, f *fakeCluster) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	i := r.IntN(len(f.held))
	for j, h := range f.held[:i] {
		if bytes.Equal(h.Key, f.held[i].Key) {
			return j
		}
	}
	return i
}

func bulk(model map[string]string, key string) []byte {
	if v, ok := model[key]; ok {
		return redcon.AppendBulkString(nil, v)
	}
	return redcon.AppendNull(nil)
}

// TestOnlyCommandsOnOneKeyWaitForEachOther checks that a command waits for an earlier one on its
// key, while later commands on other keys continue.
func TestOnlyCommandsOnOneKeyWaitForEachOther(t *testing.T) {
	f := newFake()
	f.hold = func(r *op.Request) bool { return string(r.Key) == "a" && r.Op.Write }
	_, p := open(t, f, Options{})
	p.send(cmd("SET", "a", "1") + cmd("GET", "a") + cmd("MGET", "a", "b") + cmd("SET", "b", "2") + cmd("GET", "c"))
	f.mu.Lock()
	held, b := len(f.held), f.data["\x00b"]
	f.mu.Unlock()
	if held != 1 || b != nil {
		t.Fatalf("%d requests in flight and b is %v, want only the first SET: MGET reads b", held, b)
	}
	p.send(cmd("SET", "d", "4"))
	f.mu.Lock()
	d := f.data["\x00d"]
	f.mu.Unlock()
	if d == nil || string(*d) != "4" {
		t.Fatal("a command on another key had to wait")
	}
	f.release(0)
	want := "+OK\r\n$1\r\n1\r\n*2\r\n$1\r\n1\r\n$-1\r\n+OK\r\n$-1\r\n+OK\r\n"
	if got := p.take() + p.take(); got != want {
		t.Fatalf("got %q, want %q", got, want)
	}
}
