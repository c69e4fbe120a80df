package sim

import (
	"math/rand/v2"
	"slices"
	"time"

	"kvstore/cluster/ring"
	"kvstore/cluster/rpc"
	"kvstore/tests/linear"
)

// replicas returns the machines of a partition in the order of its list, followed by all others.
func (s *strictRun) replicas(p ring.Partition) (order []int) {
	if at := s.anyUp(0); at != nil {
		for _, id := range at.up().Ring().Replicas(p) {
			if m := s.machineOf(id); m != nil {
				order = append(order, m.index)
			}
		}
	}
	for i := range s.machines {
		if !slices.Contains(order, i) {
			order = append(order, i)
		}
	}
	return order
}

// strike starts a fault. Most faults strike the first replica of a partition, which usually leads.
func (s *strictRun) strike(f Strike) {
	s.checkPromises()
	order := s.replicas(ring.Partition(f.Draw >> 50 % uint64(s.c.Partitions)))
	if f.Draw>>55%2 == 0 {
		f.Machine = order[0]
	}
	switch {
	case f.Fault == Cut:
		s.sever(f, order)
	case f.Fault == Ahead || f.Fault == Behind:
		s.jump(f)
	case f.Fault == Slow && f.Draw%4 > 0:
		s.holdBack(f)
	default:
		s.World.strike(f)
	}
}

// holdBack lets some connections of a machine stand still, and then deliver all their messages. The
// machine's writes then meet those of its successor.
func (s *strictRun) holdBack(f Strike) {
	s.struck[f.Fault]++
	s.net.mu.Lock()
	defer s.net.mu.Unlock()
	r := rand.New(rand.NewPCG(f.Draw, 0))
	for other := range s.machines {
		for _, way := range [][2]int{{f.Machine, other}, {other, f.Machine}} {
			length := min(f.Length<<r.IntN(2), 2*time.Second)
			l, until := s.net.link(way[0], way[1], rpc.Foreground), s.loop.instant(time.Now().Add(length))
			if other != f.Machine && r.IntN(3) > 0 && until.After(l.last) {
				s.note("fault: messages from n%d to n%d wait, for %v", way[0], way[1], length)
				l.last = until
			}
		}
	}
}

// jump sets a clock wrong by about the skew that nodes tolerate, or by seconds. The same clock jumps
// each time, because a lock lasts only while a majority of the clocks is right.
func (s *strictRun) jump(f Strike) {
	m, by := s.machines[s.c.Seed/100%3], time.Duration(f.Draw%uint64(time.Second))<<(f.Draw>>40%3)
	if f.Fault == Behind {
		by = -by
	}
	s.note("fault: the clock of %s is wrong by %v, for %v", m.name(), by, f.Length)
	s.struck[f.Fault]++
	s.bounds = linear.Bounds{}
	m.setClock(m.normalSkew + by)
	s.loop.after(f.Length, func() { m.setClock(m.normalSkew) })
}

// sever resets the connections between a machine and its successor, and some others. Nodes notice that
// at once, so two of them lead. The messages of the last moment are lost.
func (s *strictRun) sever(f Strike, order []int) {
	s.struck[f.Fault]++
	r := rand.New(rand.NewPCG(f.Draw, 0))
	successor := order[(slices.Index(order, f.Machine)+1)%s.c.N]
	for _, other := range order {
		if other != f.Machine && (other == successor || r.IntN(6) == 0) {
			s.reject(f.Machine, other, time.Duration(r.IntN(5))*time.Millisecond)
			s.loop.after(f.Length, func() { s.reconnect(f.Machine, other) })
		}
	}
}

// reject separates two machines. After a time their connection is reset, and their dials are refused.
func (s *strictRun) reject(a, b int, unnoticed time.Duration) {
	s.note("fault: n%d and n%d reject each other", a, b)
	s.loop.after(unnoticed, func() { s.net.Cut(a, b) })
	for _, way := range [][2]int{{a, b}, {b, a}} {
		s.net.Block(way[0], way[1])
		s.loop.after(unnoticed+refusedAfter+time.Millisecond, func() {
			if m, peer := s.machines[way[0]], s.machines[way[1]].id(); m.up() != nil && peer != 0 && !s.net.IsPaused(m.index) {
				m.process.rpc.o.DialFailed(peer, time.Now())
			}
		})
	}
}

// reconnect connects two machines again at once.
func (s *strictRun) reconnect(a, b int) {
	s.note("n%d and n%d reach each other", a, b)
	s.net.mu.Lock()
	defer s.net.mu.Unlock()
	delete(s.net.blocked, [2]int{a, b})
	delete(s.net.blocked, [2]int{b, a})
	for _, t := range s.net.sorted() {
		s.net.reconnect(t, time.Millisecond)
	}
}
