//go:build s3

package s3

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kvstore/tests/lab"
	"kvstore/tests/process"
)

const (
	valueSize         = 4000
	accounts, balance = 100, 1000
	patience          = 2 * time.Minute
)

// data is the version of each key, from which its value follows. Values do not compress.
type data []byte

func (d data) value(i int) string {
	seed, value := [32]byte{31: d[i]}, make([]byte, valueSize)
	binary.BigEndian.PutUint64(seed[:], uint64(i))
	_, _ = rand.NewChaCha8(seed).Read(value) // it never fails
	return string(value)
}

func dial(t *testing.T, n *process.Node) *lab.Conn {
	c, err := lab.Dial(n.Client, patience)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// each sends a command for each key, again after an error, and compares the other replies.
func each(t *testing.T, n *process.Node, keys []int, exchange func(i int) (command []string, reply string)) {
	c := dial(t, n)
	for batch := range slices.Chunk(keys, 100) {
		var commands [][]string
		var want []string
		for _, i := range batch {
			command, reply := exchange(i)
			commands, want = append(commands, command), append(want, reply)
		}
		var refusal lab.Reply
		process.Await(t, func() bool {
			replies, err := c.Pipeline(patience, commands...)
			if err != nil {
				t.Fatal(err)
			}
			for i, r := range replies {
				if refusal = r; r.Error {
					return false
				} else if r.Text != want[i] {
					t.Fatalf("%.20q: %.40q, want %.40q", commands[i], r, want[i])
				}
			}
			return true
		}, func() string { return refusal.Text })
	}
}

func (d data) write(t *testing.T, n *process.Node, keys []int) {
	for _, i := range keys {
		d[i]++
	}
	each(t, n, keys, func(i int) ([]string, string) { return []string{"SET", fmt.Sprint("key:", i), d.value(i)}, "OK" })
}

func (d data) check(t *testing.T, n *process.Node) {
	each(t, n, rand.Perm(len(d)), func(i int) ([]string, string) { return []string{"GET", fmt.Sprint("key:", i)}, d.value(i) })
}

func account(i int) string { return fmt.Sprint("bank:", i) }

// transfer also counts itself, in a third key.
const transfer = "redis.call('decrby', KEYS[1], ARGV[1]) redis.call('incrby', KEYS[2], ARGV[1]) return redis.call('incr', KEYS[3])"

// bank moves money between strict accounts, with a client at each node.
type bank struct {
	done atomic.Int64 // acknowledged transfers
	stop func()
}

func openBank(t *testing.T, nodes []*process.Node) *bank {
	each(t, nodes[0], rand.Perm(accounts), func(i int) ([]string, string) { return []string{"SET", account(i), fmt.Sprint(balance)}, "OK" })
	var stopped atomic.Bool
	var clients sync.WaitGroup
	b := &bank{stop: func() { stopped.Store(true); clients.Wait() }}
	for i, n := range nodes {
		c, random := dial(t, n), rand.New(rand.NewPCG(1, uint64(i)))
		clients.Go(func() {
			for !stopped.Load() {
				r, err := c.Do(patience, "EVAL", transfer, "3", account(random.IntN(accounts)), account(random.IntN(accounts)), account(accounts+i), fmt.Sprint(random.IntN(50)))
				if err != nil {
					t.Error(err)
					return
				} else if !r.Error {
					b.done.Add(1)
				}
			}
		})
	}
	t.Cleanup(b.stop)
	return b
}

// await waits for further transfers.
func (b *bank) await(t *testing.T, more int64) {
	until := b.done.Load() + more
	process.Await(t, func() bool { return b.done.Load() >= until }, func() string { return "no transfer succeeds" })
}

// audit returns the sum of all accounts, and the number of transfers.
func audit(t *testing.T, nodes []*process.Node) (sum, transfers int64) {
	c := process.Dial(t, nodes[0].Client)
	for i := range accounts + len(nodes) {
		var n int64
		reply := ""
		process.Await(t, func() bool {
			var err error
			reply = c.Do("INCRBY", account(i), "0")
			n, err = strconv.ParseInt(reply, 10, 64)
			return err == nil
		}, func() string { return reply })
		if i < accounts {
			sum += n
		} else {
			transfers += n
		}
	}
	return sum, transfers
}
