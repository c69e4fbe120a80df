package compaction

import "bytes"

// Cutter decides where a compaction starts a new output table.
type Cutter struct {
	cuts       [][]byte
	tableBytes int64
}

// NewCutter returns the cutter for a plan whose outputs should have about tableBytes.
func NewCutter(p *Plan, tableBytes int64) Cutter {
	if tableBytes <= 0 {
		tableBytes = DefaultTableBytes
	}
	return Cutter{p.Cuts, tableBytes}
}

// Before reports whether the current output, of size bytes so far, must end before key. The caller
// passes ascending keys, and calls Before only when the key changes, so that all versions of a key
// stay in one table.
func (c *Cutter) Before(key []byte, size int64) bool {
	passed := false
	for len(c.cuts) > 0 && bytes.Compare(key, c.cuts[0]) >= 0 {
		c.cuts, passed = c.cuts[1:], true
	}
	return size > 0 && (passed || size >= c.tableBytes)
}
