package datadir

import "slices"

// debtsName lists the nodes that may lack messages of publish/subscribe; see pubsub.Hub.Debts. It exists only while
// there are some.
const debtsName = "debts"

// Debts returns what SaveDebts has stored. A damaged file counts as none.
func (d Dir) Debts() []byte {
	if b, _, err := d.read(debtsName); err == nil && endsWithSum(b) {
		return b[:len(b)-8]
	}
	return nil
}

// SaveDebts keeps the list for the next process.
func (d Dir) SaveDebts(list []byte) error {
	if len(list) == 0 {
		return d.remove(debtsName)
	}
	return d.writeSummed(debtsName, slices.Clone(list))
}
