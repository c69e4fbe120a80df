package soak

import (
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"kvstore/tests/lab"
)

// commandsPerConnection is small, so that what a connection leaves behind adds up.
const commandsPerConnection = 100

// client sends the commands of one workload, to each node in turn.
type client struct {
	lab.Client
	t                  *testing.T
	name               string
	commands, failures int

	mu    sync.Mutex
	times []time.Duration // of the commands since takeTimes
}

func newClient(t *testing.T, name string, addresses []string) *client {
	c := &client{t: t, name: name, Client: lab.Client{Addresses: addresses, DialWithin: lab.Patience, ReplyWithin: lab.Patience}}
	t.Cleanup(c.Close)
	return c
}

// do sends a command. If ok is false, it is unknown whether the command has run. An error that no
// restart explains fails the test.
func (c *client) do(args ...string) (reply lab.Reply, ok bool) {
	if c.commands++; c.commands%commandsPerConnection == 0 {
		c.Close()
		c.At++
	}
	began := time.Now()
	reply, err := c.Do(args...)
	if err != nil {
		c.failures++
		if reply.Error && !slices.ContainsFunc([]string{"TIMEOUT", "NOQUORUM", "TRYAGAIN", "LOADING", "UNBLOCKED"}, reply.Is) {
			c.check(fmt.Errorf("%.60q: %w", args, err))
		}
		return reply, false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.times = append(c.times, time.Since(began))
	return reply, true
}

// insist repeats a command until it has a reply.
func (c *client) insist(args ...string) lab.Reply {
	for end := time.Now().Add(lab.Patience); time.Now().Before(end); time.Sleep(lab.Pause) {
		if reply, ok := c.do(args...); ok {
			return reply
		}
	}
	c.t.Fatalf("%s: %.60q keeps failing", c.name, args)
	return lab.Reply{}
}

// check fails the test if there is an error.
func (c *client) check(err error) {
	if err != nil {
		c.t.Errorf("%s, at %s through %s: %v", c.name, time.Now().Format(time.StampMilli), c, err)
	}
}

// takeTimes returns the times of the commands since its last call, sorted. Any goroutine may call it.
func (c *client) takeTimes() []time.Duration {
	c.mu.Lock()
	times := c.times
	c.times = nil
	c.mu.Unlock()
	slices.Sort(times)
	return times
}

// payload returns a text that begins with the number, and follows from it. It compresses badly.
func payload(number, size int) string {
	random, b := rand.New(rand.NewPCG(uint64(number), 0)), make([]byte, size/2)
	for i := range b {
		b[i] = byte(random.Uint32())
	}
	return fmt.Sprint(number, " ", hex.EncodeToString(b))
}
