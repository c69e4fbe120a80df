package storage

import (
	"errors"
	"fmt"

	"kvstore/storage/corrupt"
	"kvstore/storage/key"
	"kvstore/storage/vfs"
)

var (
	// ErrClosed reports that the engine, snapshot or iterator is closed.
	ErrClosed = errors.New("the engine is closed")
	// ErrFull reports that the disk is full. Writes are refused until there is space again; reads
	// continue.
	ErrFull = errors.New("the disk is full")
	// ErrShortage reports that the system lacks file descriptors, memory or a similar resource.
	// Writes are refused while that lasts; reads continue.
	ErrShortage = errors.New("the system is short of file descriptors or memory")
	// ErrReadOnly reports that a write to the disk failed. Writes are refused until the engine is
	// opened again; reads continue.
	ErrReadOnly = errors.New("the disk failed and writes are refused")
	// ErrLocked reports that another process has the directory open. The message contains its
	// process id, if known.
	ErrLocked = errors.New("the directory is in use")
	// ErrTooLarge reports that a key, value or batch exceeds its limit.
	ErrTooLarge = errors.New("too large")
)

// CorruptError reports damage in a file, with the offset. Damage is never reported as an absent
// key.
type CorruptError = corrupt.Error

// NewerError reports a file that a newer release wrote. The engine leaves it unchanged.
type NewerError = corrupt.NewerError

// IsNewer reports whether err is, or wraps, a *NewerError.
func IsNewer(err error) bool { return corrupt.IsNewer(err) }

// IsCorrupt reports whether err is, or wraps, a *CorruptError.
func IsCorrupt(err error) bool { return corrupt.Is(err) }

// refusal returns the error of later writes after the disk failed with err.
func refusal(err error) error {
	switch {
	case vfs.IsFull(err):
		return fmt.Errorf("%w: %w", ErrFull, err)
	case vfs.IsShortage(err):
		return fmt.Errorf("%w: %w", ErrShortage, err)
	}
	return fmt.Errorf("%w: %w", ErrReadOnly, err)
}

// longKeyError refuses a key above MaxKeySize. Of a user's key it counts only the bytes that the user knows.
func longKeyError(k []byte) error {
	limit := MaxKeySize
	if _, _, name, err := key.ParseUser(k); err == nil {
		k, limit = name, maxUserKey
	}
	return fmt.Errorf("key of %d bytes: %w; the limit is %d", len(k), ErrTooLarge, limit)
}

func longValueError(length int) error {
	return fmt.Errorf("value of %d bytes: %w", length, ErrTooLarge)
}
