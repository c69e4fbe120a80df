//go:build !linux

package datadir

import (
	"crypto/rand"
	"encoding/hex"
)

// BootID names the current boot of the operating system. Here it is not known, so every start
// counts as a boot: a node that did not shut down in order always begins a new incarnation.
func BootID() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // never fails, by its documentation
	return hex.EncodeToString(b[:])
}

// Locate returns where a directory is on its disk. Here it is not known.
func Locate(string) Location { return Location{} }

// CacheOf returns the page cache of a directory. Here BootID already takes it for lost at every start.
func CacheOf(string) PageCache { return Unwatched{} }
