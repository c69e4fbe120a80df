//go:build linux

package harness

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"kvstore/tests/lab"
)

const (
	// Each server gets its commands over loadConnections connections, in pipelines of loadBatch.
	loadConnections = 4
	loadBatch       = 256
	// loadTries bounds how often a key is sent. Commands come as fast as servers take them, so a
	// busy server may refuse some.
	loadTries = 20
)

// Load sets a value for Key(n) of every number n. route returns the address of the server for n.
func Load(ctx context.Context, numbers []int, route, value func(n int) string) error {
	e := exchange{
		route:   route,
		command: func(n int) []string { return []string{"SET", Key(n), value(n)} },
		check: func(n int, r lab.Reply) error {
			if r.Text != "OK" {
				return fmt.Errorf("key %d: reply %v", n, r)
			}
			return nil
		},
	}
	return e.run(ctx, numbers)
}

// Read gets Key(n) of every number n and passes the replies to check, one at a time.
func Read(ctx context.Context, numbers []int, route func(n int) string, check func(n int, value lab.Reply) error) error {
	e := exchange{route: route, command: func(n int) []string { return []string{"GET", Key(n)} }, check: check}
	return e.run(ctx, numbers)
}

// Send sends a command for every number to one server. It accepts every reply that is no error.
func Send(ctx context.Context, address string, numbers []int, command func(n int) []string) error {
	e := exchange{route: func(int) string { return address }, command: command, check: func(int, lab.Reply) error { return nil }}
	return e.run(ctx, numbers)
}

// exchange is a command for each of many numbers.
type exchange struct {
	route   func(n int) string // address of the server
	command func(n int) []string
	check   func(n int, r lab.Reply) error // gets every reply but errors
}

// run sends the commands, and repeats those that servers refuse with an error reply.
func (e *exchange) run(ctx context.Context, numbers []int) error {
	for try := 1; ; try++ {
		refused, reason, err := e.once(ctx, numbers)
		if err != nil || len(refused) == 0 {
			return err
		}
		if try == loadTries {
			return fmt.Errorf("%d keys were refused %d times: %s", len(refused), loadTries, reason)
		}
		if err := Sleep(ctx, time.Second); err != nil {
			return err
		}
		numbers = refused
	}
}

// once sends each command once. reason is the error reply to one of the refused.
func (e *exchange) once(ctx context.Context, numbers []int) (refused []int, reason string, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	byServer := map[string][]int{}
	for _, n := range numbers {
		address := e.route(n)
		byServer[address] = append(byServer[address], n)
	}
	var (
		wg sync.WaitGroup
		mu sync.Mutex // guards the results, and calls of check
	)
	receive := func(batch []int, replies []lab.Reply) error {
		mu.Lock()
		defer mu.Unlock()
		for i, r := range replies {
			if r.Error {
				refused, reason = append(refused, batch[i]), r.Text
			} else if err := e.check(batch[i], r); err != nil {
				return err
			}
		}
		return nil
	}
	for address, all := range byServer {
		for part := range slices.Chunk(all, len(all)/loadConnections+1) {
			wg.Go(func() {
				failure := e.pipeline(ctx, address, part, receive)
				mu.Lock()
				defer mu.Unlock()
				if err == nil && failure != nil { // later failures follow from cancel
					err = failure
					cancel()
				}
			})
		}
	}
	wg.Wait()
	return refused, reason, err
}

// pipeline sends commands over one connection, and passes the replies to receive in batches.
func (e *exchange) pipeline(ctx context.Context, address string, numbers []int, receive func(batch []int, replies []lab.Reply) error) error {
	conn, err := lab.Dial(address, lab.Patience)
	if err != nil {
		return err // names the address
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, conn.Close)()
	for batch := range slices.Chunk(numbers, loadBatch) {
		commands := make([][]string, len(batch))
		for i, n := range batch {
			commands[i] = e.command(n)
		}
		replies, err := conn.Pipeline(lab.Patience, commands...)
		if err == nil {
			err = receive(batch, replies)
		}
		if err != nil {
			return fmt.Errorf("%s at %s: %w", commands[0][0], address, err)
		}
	}
	return nil
}
