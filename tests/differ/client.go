package main

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"time"

	"kvstore/tests/lab"
	"kvstore/tests/linear"
)

// client is a connection to a node.
type client struct {
	*lab.Conn
	socket net.Conn
	node   *lab.Node
}

// connect connects to a node, and selects a database.
func connect(n *lab.Node, db string) (client, error) {
	began := time.Now()
	socket, err := net.DialTimeout("tcp", n.Client, lab.Patience)
	if err != nil {
		return client{}, &failure{node: n.Name, class: lost, text: err.Error(), from: began, to: time.Now()}
	}
	c := client{lab.NewConn(socket), socket, n}
	if _, err = c.ask([]string{"SELECT", db}); err != nil {
		c.Close()
	}
	return c, err
}

func outcomeOf(r lab.Reply) linear.Outcome {
	switch {
	case !r.Error:
		return linear.Acknowledged
	case r.Is("NOSCRIPT"), r.Is("OOM"), r.Is("TRYAGAIN"), strings.HasPrefix(r.Text, "ERR Function not found"):
		return linear.Refused
	}
	return linear.OutcomeOf(r.Text)
}

func classOf(r lab.Reply) string {
	class, _, _ := strings.Cut(r.Text, " ")
	return class
}

// ask sends commands that have to succeed. An error of the cluster is a *failure.
func (c client) ask(calls ...[]string) ([]lab.Reply, error) {
	f := &failure{node: c.node.Name, from: time.Now()}
	replies, err := c.Pipeline(lab.Patience, calls...)
	if f.to = time.Now(); err != nil {
		f.class, f.text = lost, err.Error()
		return nil, f
	}
	for i, r := range replies {
		if outcomeOf(r) != linear.Acknowledged {
			f.class, f.text, f.flushes = classOf(r), calls[i][0]+": "+r.Text, strings.HasPrefix(calls[i][0], "FLUSH")
			return nil, f
		} else if r.Error {
			return nil, fmt.Errorf("%.100s: %s", strings.Join(calls[i], " "), r.Text)
		}
	}
	return replies, nil
}

// do is ask on a new connection to otherDB.
func do(n *lab.Node, calls ...[]string) error {
	c, err := connect(n, otherDB)
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = c.ask(calls...)
	return err
}

// packets cuts half of all inputs at a few random places.
func packets(input []byte) (cut [][]byte) {
	ends, from := []int{len(input)}, 0
	for range rand.IntN(2) * (1 + rand.IntN(5)) {
		ends = append(ends, rand.IntN(len(input)))
	}
	slices.Sort(ends)
	for _, end := range ends {
		cut, from = append(cut, input[from:end]), end
	}
	return cut
}

// exchange sends commands in random packets. It returns the replies up to the first that takes too long, and the times
// of their arrival. After an error the connection is closed.
func (c client) exchange(patience time.Duration, calls [][]string) (replies []lab.Reply, times []time.Time, err error) {
	var input []byte
	for _, args := range calls {
		input = lab.AppendCommand(input, args...)
	}
	written := make(chan error, 1)
	write := func() {
		err := c.socket.SetWriteDeadline(time.Now().Add(lab.Patience))
		for i, packet := range packets(input) {
			if i > 0 {
				time.Sleep(rand.N(300 * time.Microsecond))
			}
			if err == nil {
				_, err = c.socket.Write(packet)
			}
		}
		written <- err
	}
	if len(input) < shortInput {
		write() // so the patience begins at the last byte
	} else {
		go write() // a node may stop reading until its replies are read
	}
	for range calls {
		var r lab.Reply
		if r, err = c.Receive(patience); err != nil {
			c.Close()
			break
		}
		replies, times = append(replies, r), append(times, time.Now())
	}
	return replies, times, cmp.Or(err, <-written)
}
