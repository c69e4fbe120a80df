//go:build linux

package main

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"kvstore/benchmarks/harness"
	"kvstore/tests/lab"
)

const (
	// A load has so many connections, each with a pipeline of this depth.
	connections, depth = 16, 16
	patience           = time.Minute
)

// sizes are the bounds of the lengths of values.
type sizes struct{ least, most uint64 }

var usualValues = sizes{1 << 10, 4 << 10}

// operation sends commands for some keys, and checks the replies.
type operation func(c *lab.Conn, keys []int) error

// dataset knows the value of each key. A key belongs to one connection at a time.
type dataset struct {
	sizes
	noise     string
	versions  []uint32
	addresses []string
	// done counts the commands that have succeeded, and refused the others, which are repeated.
	done, refused atomic.Int64
	lastRefusal   atomic.Value
	isHeld        atomic.Bool // clients send nothing; see limitBytes
}

// keys returns about how many keys a server has.
func (b *bench) keys() uint64 { return 2 * uint64(b.data) / (usualValues.least + usualValues.most) }

func (b *bench) newDataset(addresses ...string) *dataset {
	var noise []byte
	for i := range uint64(1 << 20) {
		noise = binary.LittleEndian.AppendUint64(noise, harness.Mix(i))
	}
	return &dataset{sizes: usualValues, noise: string(noise), versions: make([]uint32, b.keys()/connections*connections), addresses: addresses}
}

// value returns the present value of a key, which does not compress.
func (d *dataset) value(n int) string {
	x := harness.Mix(uint64(n)<<24 | uint64(d.versions[n]))
	return d.noise[x%(uint64(len(d.noise))-d.most):][:d.least+x>>40%(d.most-d.least)]
}

// send sends a pipeline until no command is refused.
func (d *dataset) send(c *lab.Conn, commands ...[]string) ([]lab.Reply, error) {
	for began := time.Now(); time.Since(began) < patience; time.Sleep(10 * time.Millisecond) {
		replies, err := c.Pipeline(patience, commands...)
		refused := int64(0)
		for _, r := range replies {
			if r.Error {
				refused++
				d.lastRefusal.Store(r.Text)
			}
		}
		if d.refused.Add(refused); refused == 0 || err != nil {
			d.done.Add(int64(len(replies)))
			return replies, err
		}
	}
	return nil, fmt.Errorf("%s is refused: %v", commands[0][0], d.lastRefusal.Load())
}

// set gives keys their next values.
func (d *dataset) set(c *lab.Conn, keys []int) error {
	var commands [][]string
	for _, n := range keys {
		d.versions[n]++
		commands = append(commands, []string{"SET", harness.Key(n), d.value(n)})
	}
	_, err := d.send(c, commands...)
	return err
}

// get checks the values of keys.
func (d *dataset) get(c *lab.Conn, keys []int) error {
	var commands [][]string
	for _, n := range keys {
		commands = append(commands, []string{"GET", harness.Key(n)})
	}
	replies, err := d.send(c, commands...)
	for i, r := range replies {
		if r.Text != d.value(keys[i]) {
			return fmt.Errorf("%s has a wrong value, of %d bytes", harness.Key(keys[i]), len(r.Text))
		}
	}
	return err
}

var errDone = errors.New("no work is left")

// each runs fn on some connections, until ctx ends or fn returns an error. errDone ends only that connection.
func (d *dataset) each(ctx context.Context, count int, fn func(c *lab.Conn, client, round int) error) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var wg sync.WaitGroup
	errs := make([]error, count)
	for client := range count {
		wg.Go(func() {
			c, err := lab.Dial(d.addresses[client%len(d.addresses)], patience)
			if err == nil {
				defer c.Close()
			}
			for round := 0; err == nil && ctx.Err() == nil; round++ {
				for d.isHeld.Load() {
					time.Sleep(time.Millisecond)
				}
				err = fn(c, client, round)
			}
			if err != errDone {
				errs[client] = err
				stop()
			}
		})
	}
	wg.Wait()
	return cmp.Or(errs...)
}

// write writes a share of the keys, each once, in a scattered order.
func (d *dataset) write(ctx context.Context, share float64) error {
	order := rand.Perm(len(d.versions))[:int(share*float64(len(d.versions)))]
	return cmp.Or(d.each(ctx, connections, func(c *lab.Conn, client, round int) error {
		at := (round*connections + client) * depth
		if at >= len(order) {
			return errDone
		}
		return d.set(c, order[at:min(at+depth, len(order))])
	}), ctx.Err())
}

// work has connections apply operations in turn to one random key at a time, until ctx ends.
func (d *dataset) work(ctx context.Context, count int, operations ...operation) error {
	return d.each(ctx, count, func(c *lab.Conn, client, round int) error {
		return operations[round%len(operations)](c, []int{rand.N(len(d.versions)/connections)*connections + client})
	})
}

// check finds all keys with SCAN, and checks their values.
func (d *dataset) check(ctx context.Context) error {
	var mu sync.Mutex
	cursor, seen := "", make([]bool, len(d.versions))
	next := func(c *lab.Conn) (keys []int, _ error) {
		mu.Lock()
		defer mu.Unlock()
		if cursor == "0" {
			return nil, errDone
		}
		replies, err := d.send(c, []string{"SCAN", cmp.Or(cursor, "0"), "COUNT", "1000"})
		if err != nil {
			return nil, err
		}
		cursor = replies[0].Items[0].Text
		for _, name := range replies[0].Items[1].Items {
			n, err := strconv.Atoi(strings.TrimPrefix(name.Text, "key:"))
			if err != nil || n >= len(seen) || seen[n] {
				return nil, fmt.Errorf("SCAN returns %q, which is unknown or repeated", name.Text)
			}
			keys, seen[n] = append(keys, n), true
		}
		return keys, nil
	}
	err := d.each(ctx, connections/4, func(c *lab.Conn, _, _ int) error {
		keys, err := next(c)
		if len(keys) == 0 {
			return err
		}
		return d.get(c, keys)
	})
	if n := slices.Index(seen, false); err == nil && n >= 0 {
		return fmt.Errorf("SCAN misses %s", harness.Key(n))
	}
	return err
}

// span is the work of the clients since some moment.
type span struct {
	d             *dataset
	began         time.Time
	done, refused int64
}

func (d *dataset) begin() span { return span{d, time.Now(), d.done.Load(), d.refused.Load()} }

// totals is a span that has ended.
type totals struct {
	seconds, commands float64
	refused           int64
	lastRefusal       any
}

func (s span) end() totals {
	return totals{time.Since(s.began).Seconds(), float64(s.d.done.Load() - s.done), s.d.refused.Load() - s.refused, s.d.lastRefusal.Load()}
}

func (t totals) rate() float64 { return t.commands / max(t.seconds, 1e-9) }

func (t totals) String() string {
	text := fmt.Sprintf("%.1f s, %.0f commands/s, %d refused", t.seconds, t.rate(), t.refused)
	if t.refused > 0 {
		text += fmt.Sprintf(" (%.60s)", t.lastRefusal)
	}
	return text
}
