//go:build !linux

package vfs

import "time"

// RemoveInSteps is fsys.Remove, because this system cannot tell whether a file is open elsewhere.
func RemoveInSteps(fsys FS, name string, _ func(took time.Duration) bool) error {
	return fsys.Remove(name)
}
