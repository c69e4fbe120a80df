package datadir

// The file of the clocks of other nodes is: a skew.Memory ‖ xxhash64 (8). Releases before 0.8.0 ignore it.
const skewName = "skew"

// Skew returns what SaveSkew has stored, or nil if the file is missing or damaged.
func (d Dir) Skew() []byte {
	b, _, err := d.readSummed(skewName, anySize, "a list of clocks")
	if err != nil {
		return nil
	}
	return b
}

// SaveSkew keeps how the clocks of other nodes differ from that of this machine.
func (d Dir) SaveSkew(memory []byte) error { return d.writeSummed(skewName, memory) }
