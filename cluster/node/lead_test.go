package node

import (
	"context"
	"sync"
	"testing"
	"time"

	"kvstore/cluster/op"
	"kvstore/cluster/ring"
)

// increment is INCR.
var increment = &op.Op{
	Name: "incr", Write: true, Run: func(c *op.Call) { c.Add(1) },
	After: func(c *op.Call) { c.Out = append(c.Out, c.Object.Value(c.Now, nil).Data...) },
}

// Clients that count up through all nodes never get a number twice, while one node joins, one
// holds nothing any more, and one stops. Only the clients of that node may get errors.
func TestNumbersAreGivenOnce(t *testing.T) {
	t.Parallel()
	f := newFlock(t)
	for range 3 {
		f.add()
	}
	f.rest(3)
	var mu sync.Mutex
	told, failed := make(map[string]int), make(map[*Node][]error)
	stop := make(chan struct{})
	const clientCount = 4
	var clients sync.WaitGroup
	for c := range clientCount {
		clients.Go(func() {
			for i := c; ; i++ {
				select {
				case <-stop:
					return
				case <-time.After(time.Millisecond):
				}
				key := string(rune('a' + i%16))
				r := op.Request{Op: increment, Key: []byte(key), Args: [][]byte{[]byte("incr")}}
				n := f.at(i)
				err := n.Requests.Do(t.Context(), &r)
				mu.Lock()
				if err != nil {
					failed[n] = append(failed[n], err)
				} else {
					told[key+" "+string(r.Out)]++
				}
				mu.Unlock()
			}
		})
	}
	count := func() int {
		mu.Lock()
		defer mu.Unlock()
		return len(told)
	}
	soon(t, "some numbers", func() bool { return count() > 500 })
	fourth := f.add()
	f.rest(4)
	f.replan(fourth, ring.Weight{ID: f.nodes[0].id.Node, W: 0.2})
	f.rest(4)
	f.forget(fourth)
	if err := fourth.Shutdown(context.Background()); err != nil {
		t.Error(err)
	}
	before := count()
	soon(t, "more numbers", func() bool { return count() > before+200 })
	close(stop)
	clients.Wait()
	for number, times := range told {
		if times > 1 {
			t.Errorf("%s was told %d times", number, times)
		}
	}
	for n, errs := range failed {
		// The clients send the fourth node no new request once it stops, so each of them has at most one there.
		if n != fourth || len(errs) > clientCount {
			t.Errorf("%d requests failed at %s, the first with: %v", len(errs), n.o.Name, errs[0])
		}
	}
}
