//go:build unix && !linux

package cache

import "errors"

func preferHugePages([]byte) {}

func populateMemory([]byte) error { return errors.ErrUnsupported }
