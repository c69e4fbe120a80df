package vfs

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// removeStep is how much of a file is freed at once. A disk discards that in a few milliseconds.
const removeStep = 4 << 20

// RemoveInSteps is fsys.Remove for a file that may be large. To free its blocks can keep a disk from reading for a
// tenth of a second. So the function frees them in steps, and calls pause with the time of each. If that returns
// false, it frees the rest at once. A file that has another name, or is open anywhere, keeps its contents.
func RemoveInSteps(fsys FS, name string, pause func(took time.Duration) bool) error {
	if fsys != (OS{}) {
		return fsys.Remove(name)
	}
	f, err := os.OpenFile(name, os.O_WRONLY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return fsys.Remove(name)
	}
	defer f.Close()
	if err := fsys.Remove(name); err != nil {
		return err
	}
	for size := unsharedSize(f); size > removeStep; size -= removeStep {
		began := time.Now()
		if f.Truncate(size-removeStep) != nil || !pause(time.Since(began)) {
			break // Close frees the rest
		}
	}
	return nil
}

// unsharedSize returns the size of a file that only f leads to, else 0. The kernel grants a lease for writing only
// to the sole opener of a file.
func unsharedSize(f *os.File) int64 {
	var s unix.Stat_t
	if unix.Fstat(int(f.Fd()), &s) != nil || s.Nlink > 0 {
		return 0
	}
	if _, err := unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_WRLCK); err != nil {
		return 0
	}
	_, _ = unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_UNLCK) // else it ends with Close
	return s.Size
}
