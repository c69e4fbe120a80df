package sim

// Bytes returns the size of all messages that one machine has sent to another.
func (n *Network) Bytes(from, to int) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.bytes[[2]int{from, to}]
}

// countBytes counts a message to a peer. The caller holds mu.
func (n *Network) countBytes(from *Transport, out *outgoing) {
	if s := out.session; s != nil {
		n.bytes[[2]int{from.machine, s.ends[0].machine + s.ends[1].machine - from.machine}] += len(out.bytes)
	}
}
