package sim

import (
	"slices"
	"strings"
	"time"

	"github.com/tidwall/redcon"
)

// users is an application with a pool of connections. A request is one packet. Without its replies in time it closes
// its connection, and tries again. It fails at once if the pool is in use. Only events of the loop may use users.
type users struct {
	s       *scene
	request func(number int) []string
	pool    int
	timeout time.Duration
	tries   int

	idle        map[*machine][]*userConn
	busy, taken int
	requests    int
	served      int
	timeouts    int
	errors      map[string]int
	onServed    func() // or nil
}

func (s *scene) newUsers(request func(int) []string, pool int, timeout time.Duration, tries int) *users {
	return &users{s: s, request: request, pool: pool, timeout: timeout, tries: tries, idle: map[*machine][]*userConn{}, errors: map[string]int{}}
}

// userConn is a connection of users.
type userConn struct {
	u       *users
	machine *machine
	socket  *socket
	in      []byte
	missing int // replies
	failed  bool
	sent    int // packets
}

// offer begins requests at a fixed rate for some time, and returns how many were served in a second.
func (u *users) offer(rate float64, length time.Duration) float64 {
	for i := range int(rate * length.Seconds()) {
		u.s.loop.after(time.Duration(float64(i)/rate*float64(time.Second)), u.begin)
	}
	return u.serveFor(length)
}

// saturate keeps the whole pool busy for some time, and returns how many requests were served in a second.
func (u *users) saturate(length time.Duration) float64 {
	u.onServed = u.begin
	defer func() { u.onServed = nil }()
	for range u.pool {
		u.begin()
	}
	u.s.runFor(length / 4)
	return u.serveFor(length)
}

func (u *users) serveFor(length time.Duration) float64 {
	before := u.served
	u.s.runFor(length)
	return float64(u.served-before) / length.Seconds()
}

func (u *users) begin() {
	u.requests++
	u.try(u.request(u.requests), u.tries)
}

func (u *users) try(commands []string, tries int) {
	c := u.take()
	if c == nil {
		return
	}
	packet, sent := []byte(strings.Join(commands, "\r\n")+"\r\n"), c.sent+1
	u.busy, c.missing, c.failed, c.sent = u.busy+1, len(commands), false, sent
	u.s.loop.after(clientLatency, func() { c.socket.receive(packet) })
	u.s.loop.after(u.timeout, func() {
		if c.sent != sent || c.missing == 0 {
			return
		}
		u.timeouts++
		if c.close(); tries > 1 {
			u.try(commands, tries-1)
		}
	})
}

// take returns a connection to the machine whose turn it is, or nil if the pool is in use.
func (u *users) take() (c *userConn) {
	u.taken++
	m := u.s.machines[u.taken%len(u.s.machines)]
	switch idle := u.idle[m]; {
	case u.busy == u.pool:
		return nil
	case len(idle) > 0:
		u.idle[m] = idle[1:]
		return idle[0]
	}
	f := m.process.frontend
	c = &userConn{u: u, machine: m}
	c.socket = f.loops.all[0].open(f.events, func(b []byte) {
		b = slices.Clone(b)
		u.s.loop.after(clientLatency, func() { c.receive(b) })
	}, func() {})
	return c
}

func (c *userConn) close() {
	c.u.busy, c.missing = c.u.busy-1, 0
	c.socket.giveUp(c.u.timeout)
}

func (c *userConn) receive(b []byte) {
	u := c.u
	for c.in = append(c.in, b...); c.missing > 0; {
		n, reply := redcon.ReadNextRESP(c.in)
		if n == 0 {
			return
		}
		if c.in, c.missing = c.in[n:], c.missing-1; reply.Type == redcon.Error {
			u.errors[reply.String()]++
			c.failed = true
		}
		if c.missing > 0 {
			continue
		}
		if u.busy, u.idle[c.machine] = u.busy-1, append(u.idle[c.machine], c); !c.failed {
			u.served++
		}
		if u.onServed != nil {
			u.onServed()
		}
		return
	}
}
