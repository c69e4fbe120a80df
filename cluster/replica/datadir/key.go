package datadir

import (
	"path/filepath"
	"slices"

	"kvstore/storage/corrupt"
)

// The file of the members' key is: key of package memberkey ‖ xxhash64 (8).
const keyName = "key"

// Key returns what SaveKey has stored, nil if there is no key.
func (d Dir) Key() ([]byte, error) {
	b, found, err := d.read(keyName)
	if err != nil || !found {
		return nil, err
	}
	if !endsWithSum(b) {
		return nil, &corrupt.Error{File: filepath.Join(d.Path, keyName), Reason: "not the key of the members; copy the file from another node or a backup"}
	}
	return b[:len(b)-8], nil
}

// SaveKey keeps the key of the members.
func (d Dir) SaveKey(key []byte) error { return d.writeSummed(keyName, slices.Clone(key)) }

// CopyKey copies the key of the members, if there is one, to another directory.
func (d Dir) CopyKey(to Dir) error {
	key, err := d.Key()
	if key == nil {
		return err
	}
	return to.SaveKey(key)
}
