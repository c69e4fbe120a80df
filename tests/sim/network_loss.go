package sim

import "time"

const (
	// resendAfter is the least time after which TCP sends a lost packet again. It doubles with each attempt.
	resendAfter = 200 * time.Millisecond
	// closedAfter is the delay at which nodes close a connection. The next one begins without it.
	closedAfter = 2 * time.Second
)

// Lose makes a share of the packets from and to a machine get lost. Its connections send them again.
func (n *Network) Lose(machine int, share float64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.loss[machine] = share
}

// IsLossy reports whether a machine loses packets.
func (n *Network) IsLossy(machine int) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.loss[machine] > 0
}

// SetDistance gives a round trip between data centres a time.
func (n *Network) SetDistance(roundTrip time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.distance = roundTrip
}

// Way returns the time that distance adds to a packet between two machines.
func (n *Network) Way(from, to int) time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.way(from, to)
}

func (n *Network) way(from, to int) time.Duration {
	if n.distance == 0 || (from-to)%n.centres == 0 {
		return 0
	}
	return n.distance / 2
}

// slowness returns what Slow and SlowLink add to a packet. The caller holds mu.
func (n *Network) slowness(from, to int) time.Duration {
	return n.slow[from] + n.slow[to] + n.slowLinks[[2]int{from, to}]
}

// delay draws the time that distance and illnesses add to a packet between two machines. The caller holds mu.
func (n *Network) delay(from, to int) time.Duration {
	d := n.way(from, to) + n.slowness(from, to)
	if share := max(n.loss[from], n.loss[to]); share > 0 {
		for wait := resendAfter; d < closedAfter && n.jitter(from, to, time.Second).Seconds() < share; wait *= 2 {
			d += wait
		}
	}
	return d
}
