//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"kvstore/benchmarks/harness"
	"kvstore/tests/lab"
)

// tick is how often the requests that are due begin.
const tick = 2 * time.Millisecond

// users is the load generator. A request without all its replies in time closes its connection, and is tried again.
// A request ends at once if it gets an error reply, or finds the whole pool in use.
//
// One goroutine calls arrive, repeat and leave.
type users struct {
	pool     *pool
	request  func() [][]string
	patience time.Duration // for each try
	tries    int

	running sync.WaitGroup
	mu      sync.Mutex
	tally   tally // guarded by mu
}

// tally counts what has ended within a time, whenever it began.
type tally struct {
	took time.Duration
	// served, refused and unsent count requests: with their replies, with an error reply, and without a line.
	served, refused, unsent int
	// givenUp counts tries.
	givenUp int
	// failure is the last error reply, or the last error of a connection.
	failure error
}

// rate returns the served requests a second.
func (t tally) rate() float64 { return float64(t.served) / t.took.Seconds() }

func (t tally) String() string {
	text := fmt.Sprintf("%.0f served/s; %d error replies, %d tries given up, %d found the pool in use", t.rate(), t.refused, t.givenUp, t.unsent)
	if t.failure != nil {
		text += fmt.Sprintf("; last failure: %s", harness.ErrorKind(t.failure))
	}
	return text
}

// arrive begins so many requests a second for the time d. It does not wait for them, so they burden the next phase.
func (u *users) arrive(ctx context.Context, rate float64, d time.Duration) tally {
	began, begun := time.Now(), 0
	for passed := time.Duration(0); passed < d && ctx.Err() == nil; passed = time.Since(began) {
		for ; float64(begun) < rate*passed.Seconds(); begun++ {
			u.running.Go(u.send)
		}
		time.Sleep(tick)
	}
	return u.takeTally(began)
}

// repeat has some clients send one request after the other for the time d, and waits for their last replies.
func (u *users) repeat(ctx context.Context, clients int, d time.Duration) tally {
	began := time.Now()
	for range clients {
		u.running.Go(func() {
			for time.Since(began) < d && ctx.Err() == nil {
				u.send()
			}
		})
	}
	u.running.Wait()
	return u.takeTally(began)
}

// leave waits for the running requests, and closes the connections.
func (u *users) leave() {
	u.running.Wait()
	u.pool.close()
}

// send runs one request to its end.
func (u *users) send() {
	commands := u.request()
	for range u.tries {
		l := u.pool.take()
		if l == nil {
			u.count(&u.tally.unsent, nil)
			return
		}
		replies, err := u.pool.exchange(l, u.patience, commands)
		if err != nil {
			u.count(&u.tally.givenUp, err)
			continue
		}
		if err := firstError(replies); err != nil {
			u.count(&u.tally.refused, err)
		} else {
			u.count(&u.tally.served, nil)
		}
		return
	}
}

// count adds one to a counter of u.tally.
func (u *users) count(counter *int, failure error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	*counter++
	if failure != nil {
		u.tally.failure = failure
	}
}

// takeTally returns the tally, and begins a new one.
func (u *users) takeTally(began time.Time) tally {
	u.mu.Lock()
	defer u.mu.Unlock()
	t := u.tally
	u.tally, t.took = tally{}, time.Since(began)
	return t
}

// firstError returns the first error among replies, also within that of EXEC.
func firstError(replies []lab.Reply) error {
	for _, r := range replies {
		if r.Error {
			return errors.New(r.Text)
		}
		if err := firstError(r.Items); err != nil {
			return err
		}
	}
	return nil
}
