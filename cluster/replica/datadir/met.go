package datadir

import (
	"encoding/binary"

	"kvstore/cluster/ring"
)

// The file of the members that the node has met since a restore is: cluster id (8) ‖ node ids (8 each) ‖
// xxhash64 (8). Releases before 0.4.0 ignore it.
const metName = "met"

// Met returns what SaveMet has stored for a cluster. A missing or damaged file names no member.
func (d Dir) Met(cluster uint64) (members []ring.NodeID) {
	b, _, err := d.readSummed(metName, anySize, "a list of members")
	if err != nil || len(b) < 8 || binary.BigEndian.Uint64(b) != cluster {
		return nil
	}
	for b = b[8:]; len(b) >= 8; b = b[8:] {
		members = append(members, ring.NodeID(binary.BigEndian.Uint64(b)))
	}
	return members
}

// SaveMet keeps the members of a restored cluster that have been started.
func (d Dir) SaveMet(cluster uint64, members []ring.NodeID) error {
	b := binary.BigEndian.AppendUint64(nil, cluster)
	for _, id := range members {
		b = binary.BigEndian.AppendUint64(b, uint64(id))
	}
	return d.writeSummed(metName, b)
}

// unrestoredName marks a directory that was empty when it took the place of a restored member, until it is filled.
const unrestoredName = "unrestored"

// IsUnrestored reports whether the directory has that mark.
func (d Dir) IsUnrestored() (bool, error) {
	_, found, err := d.read(unrestoredName)
	return found, err
}

// SetUnrestored sets or removes that mark.
func (d Dir) SetUnrestored(yes bool) error {
	if yes {
		return d.write(unrestoredName, nil)
	}
	return d.remove(unrestoredName)
}
