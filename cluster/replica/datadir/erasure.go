package datadir

// erasureName has the erasure that is under way, or has failed; see package erasure. It exists only then.
const erasureName = "erasure"

// Erasure returns what SaveErasure has stored.
func (d Dir) Erasure() ([]byte, error) {
	state, _, err := d.read(erasureName)
	return state, err
}

// SaveErasure keeps the state for the next process.
func (d Dir) SaveErasure(state []byte) error {
	if len(state) == 0 {
		return d.remove(erasureName)
	}
	return d.write(erasureName, state)
}
