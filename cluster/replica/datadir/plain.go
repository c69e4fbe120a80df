package datadir

// plainName is an empty file. It exists while a node with TLS has members with which TLS fails.
const plainName = "plain-peers"

// HasPlainPeers returns what SavePlainPeers has stored.
func (d Dir) HasPlainPeers() (bool, error) {
	_, found, err := d.read(plainName)
	return found, err
}

// SavePlainPeers keeps whether the node needs connections without TLS.
func (d Dir) SavePlainPeers(needed bool) error {
	if needed {
		return d.write(plainName, nil)
	}
	return d.remove(plainName)
}
