package datadir

import (
	"encoding/binary"
	"fmt"
	"path/filepath"

	"github.com/cespare/xxhash/v2"

	"kvstore/storage/corrupt"
)

// The file of the users is: format (1) ‖ entries of package registry ‖ xxhash64 (8).
const (
	usersName   = "users"
	usersFormat = 1
)

// The file of revoked passwords is: text of package acl ‖ xxhash64 (8).
const revokedName = "revoked"

// Users returns what SaveUsers has stored, nil if there never were users.
func (d Dir) Users() ([]byte, error) { return d.registry(usersName) }

func (d Dir) registry(name string) ([]byte, error) {
	b, found, err := d.read(name)
	if err != nil || !found {
		return nil, err
	}
	if !endsWithSum(b) {
		return nil, &corrupt.Error{File: filepath.Join(d.Path, name), Reason: "not a list of " + name + "; copy the file from another node or a backup"}
	}
	return b[1 : len(b)-8], nil
}

// SaveUsers keeps the users of the cluster.
func (d Dir) SaveUsers(entries []byte) error { return d.saveRegistry(usersName, entries) }

func (d Dir) saveRegistry(name string, entries []byte) error {
	return d.writeSummed(name, append([]byte{usersFormat}, entries...))
}

// CopyUsers copies the users, if there are any, to another directory.
func (d Dir) CopyUsers(to Dir) error {
	entries, err := d.Users()
	if len(entries) == 0 {
		return err
	}
	if revoked := d.Revoked(); revoked != "" {
		if err := to.SaveRevoked(revoked); err != nil {
			return err
		}
	}
	return to.SaveUsers(entries)
}

// Revoked returns what SaveRevoked has stored, or "" if the file is missing or unreadable.
func (d Dir) Revoked() string {
	if b, _, err := d.read(revokedName); err == nil && endsWithSum(b) {
		return string(b[:len(b)-8])
	}
	return ""
}

// SaveRevoked keeps which configured passwords this node has revoked.
func (d Dir) SaveRevoked(text string) error { return d.writeSummed(revokedName, []byte(text)) }

func newerUsers(content []byte) string {
	if endsWithSum(content) && content[0] > usersFormat {
		return fmt.Sprintf("format %d", content[0])
	}
	return ""
}

func endsWithSum(b []byte) bool {
	sum := len(b) - 8
	return sum > 0 && xxhash.Sum64(b[:sum]) == binary.BigEndian.Uint64(b[sum:])
}
