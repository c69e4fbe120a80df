package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"kvstore/tests/lab"
)

const (
	dialWithin  = 500 * time.Millisecond
	replyWithin = 2 * time.Second // longer than the timeouts of a node
	// thinkTime is the pause between the operations of a client.
	thinkTime = 4 * time.Millisecond
	// backOff is the pause after a refused operation or a failed connection.
	backOff = 20 * time.Millisecond
)

// endpoint is the name of a node and its address for clients.
type endpoint struct{ node, address string }

// client models an application. It uses connections to two nodes, and replaces a failed connection
// by one to another node.
type client struct {
	id     int
	known  func() []endpoint // the nodes that the client knows
	start  time.Time
	levels []string // arguments of QUORUM SET; none: the defaults of the nodes
	random *rand.Rand

	conns     [2]*lab.Conn
	endpoints [2]endpoint
	history   []op
	requests  []op          // for the statistics; strictKeys has their history
	strict    *strictKeys   // shared by the clients of a test
	number    int           // number of unique values and keys that it has generated
	success   time.Duration // end of the last acknowledged operation
	gap       time.Duration // the longest time without an acknowledged operation
	gapAt     time.Duration
}

func newClient(id int, seed uint64, serves func() []endpoint, start time.Time, levels ...string) *client {
	return &client{id: id, known: serves, start: start, levels: levels,
		random: rand.New(rand.NewPCG(seed, uint64(id)+1)), success: time.Since(start)}
}

// run calls work repeatedly until ctx ends.
func (c *client) run(ctx context.Context, work func(*client)) {
	for ctx.Err() == nil {
		work(c)
		time.Sleep(thinkTime)
	}
	c.note(time.Since(c.start))
	for _, conn := range c.conns {
		if conn != nil {
			conn.Close()
		}
	}
}

// note records an acknowledged operation, or the end of the run, and updates gap.
func (c *client) note(now time.Duration) {
	if gap := now - c.success; gap > c.gap {
		c.gap, c.gapAt = gap, c.success
	}
	c.success = now
}

// do runs one operation and records it. It returns nil if it cannot connect to a node.
func (c *client) do(command, key, value string) *op {
	place, ok := c.pick()
	if !ok {
		return nil
	}
	args := []string{command, key}
	if value != "" {
		args = append(args, value)
	}
	o := c.send(place, args)
	o.command, o.key, o.value = command, key, value
	c.history = append(c.history, o)
	return &c.history[len(c.history)-1]
}

// pick returns the place of one of the connections, and false if it cannot connect.
func (c *client) pick() (place int, ok bool) {
	place = c.random.IntN(len(c.conns))
	if ok = c.conns[place] != nil || c.connect(place); !ok {
		time.Sleep(backOff)
	}
	return place, ok
}

// send sends commands together, and returns the times and the result of the last.
func (c *client) send(place int, commands ...[]string) op {
	o := op{client: c.id, node: c.endpoints[place].node, call: time.Since(c.start)}
	replies, err := c.conns[place].Pipeline(replyWithin, commands...)
	o.end = time.Since(c.start)
	switch last := len(commands) - 1; {
	case err != nil:
		o.err = err.Error()
		c.conns[place].Close()
		c.conns[place] = nil
	case replies[last].Error:
		o.outcome, o.err = outcomeOfError(replies[last].Text), replies[last].Text
	default:
		o.outcome, o.reply = acknowledged, state{textOf(replies[last]), !replies[last].Nil}
		c.note(o.end)
	}
	if o.outcome == unknown {
		o.end = never
	}
	if o.outcome == refused {
		time.Sleep(backOff)
	}
	return o
}

// connect opens a connection to a node that the other connection does not use.
func (c *client) connect(place int) bool {
	all := c.known()
	i := c.random.IntN(len(all))
	if c.conns[1-place] != nil && c.endpoints[1-place] == all[i] {
		i = (i + 1) % len(all)
	}
	conn, err := lab.Dial(all[i].address, dialWithin)
	if err != nil {
		return false
	}
	if len(c.levels) > 0 {
		if reply, err := conn.Do(replyWithin, append([]string{"quorum", "set"}, c.levels...)...); err != nil || reply.Error {
			conn.Close()
			return false
		}
	}
	c.conns[place], c.endpoints[place] = conn, all[i]
	return true
}

// unique returns a value or a key that no other call returns.
func (c *client) unique(prefix string) string {
	c.number++
	return fmt.Sprintf("%s%d.%d", prefix, c.id, c.number)
}

const (
	// generation is how long the keys of registers are used, and registers is their number at a
	// time.
	generation = 5 * time.Second
	registers  = 4
	counters   = 4
	ownedKeys  = 50 // keys of each owner
)

// useRegisters returns a step of a client of the registers. Registers with different prefixes are
// independent.
func useRegisters(prefix string) func() func(*client) {
	return func() func(*client) {
		return func(c *client) {
			key := fmt.Sprintf("%s:%d:%d", prefix, time.Since(c.start)/generation, c.random.IntN(registers))
			switch n := c.random.IntN(100); {
			case n < 50:
				c.do("get", key, "")
			case n < 90:
				c.do("set", key, c.unique("v"))
			default:
				c.do("del", key, "")
			}
		}
	}
}

// useCounters is a step of a client of the counters.
func useCounters(c *client) { c.do("incr", fmt.Sprintf("counter:%d", c.random.IntN(counters)), "") }

// useOwned is a step of a client with its own keys.
func useOwned(c *client) {
	key := fmt.Sprintf("owned:%d:%d", c.id, c.random.IntN(ownedKeys))
	if c.random.IntN(3) == 0 {
		c.do("del", key, "")
		return
	}
	c.do("set", key, c.unique("v"))
}

// useSets returns a step of a client that adds elements and deletes some of the acknowledged ones.
func useSets() func(*client) {
	var there []string
	return func(c *client) {
		if len(there) == 0 || c.random.IntN(3) > 0 {
			key := c.unique("element:")
			if o := c.do("set", key, key); o != nil && o.outcome == acknowledged {
				there = append(there, key)
			}
			return
		}
		i := c.random.IntN(len(there))
		if o := c.do("del", there[i], ""); o != nil && o.certain() {
			there[i] = there[len(there)-1]
			there = there[:len(there)-1]
		}
	}
}
