// Package corrupt holds the errors for bytes that the engine cannot use. Error reports damage: it
// names the file, and callers never mistake damage for an absent key. NewerError reports a file of
// a newer release, which must not be repaired.
package corrupt

import (
	"errors"
	"fmt"
)

// Error reports that the bytes of a file differ from those written, such as a checksum that does
// not match or an impossible length.
type Error struct {
	// File is the name of the damaged file, as passed to the engine's file system.
	File string
	// Offset is the file offset at which the damaged unit (block, record, footer) begins.
	Offset int64
	// Reason names the check that failed.
	Reason string
	// Cause is the system's error if the bytes cannot be read at all, and otherwise nil.
	Cause error
}

// Unwrap returns the Cause.
func (e *Error) Unwrap() error { return e.Cause }

// Unreadable returns the Error for a failed read.
func Unreadable(file string, offset int64, cause error) *Error {
	return &Error{File: file, Offset: offset, Reason: cause.Error(), Cause: cause}
}

// Error implements the error interface.
func (e *Error) Error() string {
	return fmt.Sprintf("%s is damaged at offset %d: %s", e.File, e.Offset, e.Reason)
}

// New returns an Error whose reason is formatted as by fmt.Sprintf.
func New(file string, offset int64, format string, args ...any) *Error {
	return &Error{File: file, Offset: offset, Reason: fmt.Sprintf(format, args...)}
}

// Is reports whether err is, or wraps, an Error.
func Is(err error) bool {
	_, ok := errors.AsType[*Error](err)
	return ok
}

// NewerError reports that a newer release wrote a file: the checksum matches, but this release does
// not know the version or the kind of a part. The engine leaves such a file unchanged.
type NewerError struct {
	File string
	// What is the version or kind that is unknown.
	What string
}

// Error implements the error interface.
func (e *NewerError) Error() string {
	return fmt.Sprintf("%s was written by a newer kvstore: %s is unknown to this one", e.File, e.What)
}

// Newer returns a NewerError whose What is formatted as by fmt.Sprintf.
func Newer(file, format string, args ...any) *NewerError {
	return &NewerError{File: file, What: fmt.Sprintf(format, args...)}
}

// IsNewer reports whether err is, or wraps, a NewerError.
func IsNewer(err error) bool {
	_, ok := errors.AsType[*NewerError](err)
	return ok
}
