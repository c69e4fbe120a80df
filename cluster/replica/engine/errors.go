package engine

import (
	"errors"
	"fmt"

	"kvstore/cluster/op"
	"kvstore/cluster/vclock"
	"kvstore/storage"
	"kvstore/storage/budget"
	"kvstore/storage/vfs"
)

// Error returns an error of the engine as requests know it. The engine logs what the disk said when
// it was full or failed. An error of damage keeps its details, because the reader needs them.
func Error(err error) error {
	if err == nil {
		return nil // inlined: it is on the path of every request
	}
	return named(err)
}

func named(err error) error {
	switch {
	case errors.Is(err, storage.ErrFull):
		return op.ErrFull
	case errors.Is(err, storage.ErrShortage):
		return op.ErrShortage
	case errors.Is(err, storage.ErrReadOnly):
		return op.ErrReadOnly
	case errors.Is(err, budget.ErrShort):
		return budget.ErrShort
	case errors.Is(err, budget.ErrTooLarge):
		return budget.ErrTooLarge
	case storage.IsCorrupt(err):
		return fmt.Errorf("%w: %w", op.ErrCorrupt, err)
	}
	return err
}

// ClockError returns why the bound of the clock cannot be written, as requests know it. Nothing is
// written then, as when the engine refuses, and another replica may take the write.
func ClockError(err error) error {
	switch {
	case err == nil:
		return nil
	case vfs.IsFull(err):
		return op.ErrFull
	case vfs.IsShortage(err):
		return op.ErrShortage
	}
	return fmt.Errorf("%w: %w", op.ErrReadOnly, err)
}

// IsDamage reports whether an error of the store, or of decoding what it holds, says that a record
// is damaged or lost.
func IsDamage(err error) bool {
	return errors.Is(err, op.ErrCorrupt) || errors.Is(err, vclock.ErrCorrupt)
}
