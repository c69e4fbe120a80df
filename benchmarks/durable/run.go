//go:build linux

package main

import (
	"context"
	"errors"
	"sync"
	"time"

	"kvstore/benchmarks/harness"
	"kvstore/tests/lab"
)

// result is what one run has measured.
type result struct {
	operations int // of the requests that succeeded
	took, cpu  time.Duration
	refused    map[string]int // requests, by the kind of their error
}

func (r result) rate() float64 { return float64(r.operations) / r.took.Seconds() }

func (r result) cpuPerOperation() float64 { return float64(r.cpu) / float64(r.operations) }

// refusal is the kind of an error reply. A run counts it and continues. Other errors end the run.
type refusal string

func (r refusal) Error() string { return string(r) }

// awaitReplica has a timeout, because Kvrocks 2.14 leaves some WAITs without a reply otherwise.
var awaitReplica = []string{"WAIT", "1", "1000"}

const errNoReplica = refusal("timeout of WAIT")

// run sends requests for a length of time, and waits for all replies. Its time ends with the last
// request that succeeds, so a system pays for the requests that it has queued.
func (c *cluster) run(ctx context.Context, l load, length time.Duration) (result, error) {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var clients []func() error
	for range l.clients {
		send, err := c.connect(ctx, l)
		if err != nil {
			return result{}, err
		}
		clients = append(clients, send)
	}
	before, err := harness.CPUTime(c.servers)
	if err != nil {
		return result{}, err
	}
	var (
		wg sync.WaitGroup
		mu sync.Mutex // guards r
		r  = result{took: length, refused: map[string]int{}}
	)
	began := time.Now()
	count := func(err error) {
		mu.Lock()
		defer mu.Unlock()
		if err == nil {
			r.operations += l.operations
			r.took = max(length, time.Since(began))
		} else if kind, ok := errors.AsType[refusal](err); ok {
			r.refused[string(kind)]++
		} else {
			stop(err)
		}
	}
	for _, send := range clients {
		wg.Go(func() {
			for ctx.Err() == nil && time.Since(began) < length {
				count(send())
			}
		})
	}
	wg.Wait()
	after, err := harness.CPUTime(c.servers)
	r.cpu = after.Since(before)
	return r, errors.Join(context.Cause(ctx), err)
}

// connect returns a function that sends one request and waits for its reply. The connection closes
// when ctx ends.
func (c *cluster) connect(ctx context.Context, l load) (send func() error, err error) {
	if c.etcd != nil {
		return func() error { return put(ctx, c.etcd, drawKeys(l.puts)) }, nil
	}
	conn, err := lab.Dial(c.address, lab.Patience)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, conn.Close)
	draw := l.packets()
	return func() error {
		packet := draw()
		if c.waits {
			packet = append(packet, awaitReplica)
		}
		replies, err := conn.Pipeline(lab.Patience, packet...)
		if err != nil {
			return err
		}
		if c.waits && replies[len(replies)-1].Text == "0" {
			return errNoReplica
		}
		return firstRefusal(replies)
	}, nil
}

// firstRefusal returns the first error among replies, also within the reply to EXEC.
func firstRefusal(replies []lab.Reply) error {
	for _, r := range replies {
		if r.Error {
			return refusal(harness.ErrorKind(errors.New(r.Text)))
		}
		if err := firstRefusal(r.Items); err != nil {
			return err
		}
	}
	return nil
}
