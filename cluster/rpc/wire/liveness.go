package wire

import "kvstore/cluster/liveness"

// supportShift is the place of the two bits in the flags of a Pong that state its support.
const supportShift = 2

// Support returns what a Pong states.
func (m *Message) Support() liveness.Support { return liveness.Support(m.Flags >> supportShift & 3) }

// SetSupport sets what Support returns, once.
func (m *Message) SetSupport(s liveness.Support) { m.Flags |= Flags(s) << supportShift }

// IsAnswer reports whether a message shows that its sender reads what its receiver sends.
func (m *Message) IsAnswer() bool {
	switch m.Kind {
	case SyncReply, ReplicateAck, WriteReply, ReadReply:
		return true
	}
	return m.Kind.Replicates() && m.Origin != 0 // it has the reply to a forwarded write
}
