//go:build linux

package main

import (
	"bufio"
	"io"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/tests/lab"
)

// mock stands for servers that give each command the same reply after the same time.
type mock struct {
	reply string
	after time.Duration

	serving sync.WaitGroup
	mu      sync.Mutex
	dialed  map[string]int // guarded by mu
}

func (m *mock) dial(address string, _ time.Duration) (net.Conn, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.dialed[address]++
	client, server := net.Pipe()
	m.serving.Go(func() { // ends only if the client closes
		for in := bufio.NewReader(server); ; {
			if _, err := lab.ReadReply(in); err != nil {
				return
			}
			time.Sleep(m.after)
			_, _ = io.WriteString(server, m.reply) // the next read fails too
		}
	})
	return client, nil
}

// usersOf returns users with ten connections to two servers.
func usersOf(t *testing.T, reply string, after time.Duration) (*users, *mock) {
	m := &mock{reply: reply, after: after, dialed: map[string]int{}}
	ping := func() [][]string { return [][]string{{"PING"}} }
	u := &users{pool: newPool([]string{"a", "b"}, 10, m.dial), request: ping, patience: patience, tries: tries}
	t.Cleanup(func() {
		u.leave()
		m.serving.Wait()
	})
	return u, m
}

func TestUsersArriveWhateverTheServerDoes(t *testing.T) {
	for name, c := range map[string]struct {
		reply  string
		after  time.Duration
		want   tally
		dialed int // each server
	}{
		"quick":              {"+PONG\r\n", time.Millisecond, tally{served: 50}, 1},
		"slow":               {"+PONG\r\n", 900 * time.Millisecond, tally{served: 10, unsent: 40}, 5},
		"too slow":           {"+PONG\r\n", 2 * time.Second, tally{givenUp: 10 * tries, unsent: 40}, 5 * tries},
		"refusing":           {"-OVERLOADED\r\n", time.Millisecond, tally{refused: 50}, 1},
		"failing within one": {"*2\r\n:1\r\n-TIMEOUT\r\n", time.Millisecond, tally{refused: 50}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				u, m := usersOf(t, c.reply, c.after)
				first, rest := u.arrive(t.Context(), 100, time.Second/2), u.arrive(t.Context(), 0, 5*time.Second)
				got := tally{
					served: first.served + rest.served, refused: first.refused + rest.refused,
					unsent: first.unsent + rest.unsent, givenUp: first.givenUp + rest.givenUp,
				}
				if got != c.want || first.took != time.Second/2 {
					t.Errorf("got %#v, and the arrivals took %v; want %#v", got, first.took, c.want)
				}
				if m.dialed["a"] != c.dialed || m.dialed["b"] != c.dialed {
					t.Errorf("connections: %v, want %d each", m.dialed, c.dialed)
				}
			})
		})
	}
}

func TestWaitingClientsMeasureTheCapacity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u, _ := usersOf(t, "+PONG\r\n", 100*time.Millisecond)
		if got := u.repeat(t.Context(), 10, time.Second); got.rate() != 100 || got.unsent > 0 {
			t.Errorf("ten clients that wait 100 ms: %v", got)
		}
	})
}
