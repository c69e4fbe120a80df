//go:build !unix

package cache

import "errors"

func mapMemory(int) ([]byte, error) { return nil, errors.ErrUnsupported }

func unmapMemory([]byte) {}

func populateMemory([]byte) error { return errors.ErrUnsupported }
