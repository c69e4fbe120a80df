package sim

import "maps"

// Bytes returns the size of all messages that one machine has sent to another.
func (n *Network) Bytes(from, to int) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.bytes[[2]int{from, to}]
}

// BytesByMachine returns the size of all messages that each machine has sent, with calls at an address and their answers.
func (n *Network) BytesByMachine() map[int]int {
	n.mu.Lock()
	defer n.mu.Unlock()
	sums := maps.Clone(n.callBytes)
	for way, bytes := range n.bytes {
		sums[way[0]] += bytes
	}
	return sums
}

// countBytes counts a message. The caller holds mu.
func (n *Network) countBytes(from *Transport, out *outgoing) {
	if s := out.session; s != nil {
		n.bytes[[2]int{from.machine, s.ends[0].machine + s.ends[1].machine - from.machine}] += len(out.bytes)
	} else {
		n.callBytes[from.machine] += len(out.bytes)
	}
}
