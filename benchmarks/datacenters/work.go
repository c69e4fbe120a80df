//go:build linux

package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"kvstore/benchmarks/harness"
	"kvstore/tests/lab"
)

const (
	clients    = 24 // so many that one slow write seldom holds up the next one
	probeEvery = 100 * time.Millisecond
	askEvery   = 10 * time.Millisecond
)

// work is a load of all clients together.
type work struct{ perSecond, size int }

// written is the result of a load.
type written struct {
	keys   [2][]string // that each data centre has acknowledged
	took   []time.Duration
	failed int
}

// write runs a load for some time, or until ctx ends.
func (r *regions) write(ctx context.Context, w work, length time.Duration) (all written) {
	var mu sync.Mutex
	var wg sync.WaitGroup
	r.rounds++
	round, began, step := r.rounds, time.Now(), time.Second/time.Duration(w.perSecond)
	for number := range clients {
		wg.Go(func() {
			side, value := number%2, make([]byte, w.size)
			c := r.client(side, number/2)
			defer c.Close()
			for i := number; time.Duration(i)*step < length; i += clients {
				key, due := fmt.Sprint(round, ":", i), began.Add(time.Duration(i)*step)
				rand.Read(value)
				isLate := time.Until(due) < 0
				if harness.Sleep(ctx, time.Until(due)) != nil || ctx.Err() != nil {
					return
				}
				if !isLate { // the delay of a timer is not that of a write
					due = time.Now()
				}
				_, err := c.Do("set", key, string(value))
				took := time.Since(due)
				mu.Lock()
				if all.took = append(all.took, took); err != nil {
					all.failed++
				} else {
					all.keys[side] = append(all.keys[side], key)
				}
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	return all
}

// onBothSides runs a function for each data centre at the same time.
func onBothSides(run func(side int) error) error {
	var errs [2]error
	var wg sync.WaitGroup
	for side := range errs {
		wg.Go(func() { errs[side] = run(side) })
	}
	wg.Wait()
	return errors.Join(errs[:]...)
}

// awaitKeys waits until each data centre has the keys that the other one has acknowledged.
func (r *regions) awaitKeys(ctx context.Context, w written) error {
	return onBothSides(func(side int) error {
		c := r.client(1-side, 0)
		defer c.Close()
		for keys := range slices.Chunk(w.keys[side], 200) {
			if err := awaitAt(ctx, c, keys...); err != nil {
				return err
			}
		}
		return nil
	})
}

// awaitAt waits until some keys exist for a client.
func awaitAt(ctx context.Context, c *lab.Client, keys ...string) error {
	ctx, cancel := context.WithTimeout(ctx, giveUpAfter)
	defer cancel()
	for {
		reply, err := c.Do(append([]string{"exists"}, keys...)...)
		if err == nil && reply.Text == fmt.Sprint(len(keys)) {
			return nil
		}
		if ended := harness.Sleep(ctx, askEvery*time.Duration(min(len(keys), 10))); ended != nil {
			return fmt.Errorf("%v has %v of %d keys from %s on: %w", c, reply, len(keys), keys[0], errors.Join(ended, err))
		}
	}
}

// probe measures for some time how long writes take to show in the other data centre.
func (r *regions) probe(ctx context.Context, length time.Duration) ([]time.Duration, error) {
	var lags [2][]time.Duration
	end := time.Now().Add(length)
	err := onBothSides(func(side int) error {
		for i := 0; time.Now().Before(end); i++ {
			lag, err := r.probeOnce(ctx, side, i)
			if err = errors.Join(err, harness.Sleep(ctx, probeEvery-lag)); err != nil {
				return err
			}
			lags[side] = append(lags[side], lag)
		}
		return nil
	})
	return slices.Concat(lags[:]...), err
}

func (r *regions) probeOnce(ctx context.Context, side, number int) (time.Duration, error) {
	here, there, key := r.client(side, number), r.client(1-side, number), fmt.Sprint("probe:", side, ":", number)
	defer here.Close()
	defer there.Close()
	if _, err := here.Do("set", key, "1"); err != nil {
		return 0, fmt.Errorf("write a probe: %w", err)
	}
	acknowledged := time.Now()
	err := awaitAt(ctx, there, key)
	return time.Since(acknowledged), err
}

func p99(times []time.Duration) time.Duration { return quantile(times, 0.99) }

// quantile returns the least of some times that a share of them does not exceed, or 0 if there are none.
func quantile(times []time.Duration, share float64) time.Duration {
	if len(times) == 0 {
		return 0
	}
	return slices.Sorted(slices.Values(times))[int(math.Ceil(share*float64(len(times))))-1]
}
