package vfs

import (
	"errors"
	"fmt"
	"syscall"
)

// This file classifies system errors for the whole engine. There are three kinds:
//
//   - The disk is full (IsFull). Space may become free again.
//   - Another resource of the process or the system is exhausted (IsShortage). The same call may
//     succeed a moment later.
//   - Every other error, above all a failed sync (SyncError). The engine no longer trusts the disk.

// IsFull reports whether err means that the disk or the user's quota is full.
func IsFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// IsShortage reports whether err means that file descriptors, memory or a similar resource are
// exhausted, so that the same call may succeed later. It is false for a failed sync, whatever the
// cause; see SyncError.
func IsShortage(err error) bool {
	if _, failed := errors.AsType[*SyncError](err); failed {
		return false
	}
	for _, passing := range [...]error{
		syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM, syscall.EAGAIN, syscall.ENOBUFS, syscall.ENOLCK, syscall.EINTR,
	} {
		if errors.Is(err, passing) {
			return true
		}
	}
	return false
}

// IsUnreadable reports whether the error of a read means that the device or the file system has lost the bytes.
func IsUnreadable(err error) bool {
	return errors.Is(err, syscall.EIO) || errors.Is(err, syscall.EBADMSG)
}

// SyncError is the error of every failed sync of a file or directory. The kernel may have dropped
// the data and marked its pages clean, so the success of a second sync proves nothing.
type SyncError struct{ Err error }

// Error implements the error interface.
func (e *SyncError) Error() string { return e.Err.Error() }

// Unwrap returns the system's error.
func (e *SyncError) Unwrap() error { return e.Err }

// failedSync wraps the error of a sync in a *SyncError. It returns nil for nil.
func failedSync(err error) error {
	if err == nil {
		return nil
	}
	return &SyncError{err}
}

// LockedError reports that the lock is held by another process, or by another holder in this
// process.
type LockedError struct {
	Name string
	// PID is the holder's process id, or 0 if unknown.
	PID int
}

// Error implements the error interface.
func (e *LockedError) Error() string {
	if e.PID == 0 {
		return fmt.Sprintf("%s is locked by another process", e.Name)
	}
	return fmt.Sprintf("%s is locked by process %d", e.Name, e.PID)
}
