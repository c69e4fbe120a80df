package datadir

// PlainPeersName is an empty file. Release 0.9.0 keeps it while TLS fails with a member, and uses plain text then.
const PlainPeersName = "plain-peers"

// ForgetPlainPeers removes that file.
func (d Dir) ForgetPlainPeers() error { return d.remove(PlainPeersName) }
