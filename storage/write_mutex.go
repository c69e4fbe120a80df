package storage

import "sync"

// writeMutex is the lock of writers, which is mostly held for less than a microsecond. An event loop that sleeps on
// it loses far more than that, so Lock first tries for a few microseconds.
type writeMutex struct {
	sync.Mutex
	spins int // 0 with one processor, where the holder cannot run meanwhile
}

const maxSpins = 2000

// Lock implements sync.Locker.
func (m *writeMutex) Lock() {
	for range m.spins {
		if m.TryLock() {
			return
		}
	}
	m.Mutex.Lock()
}
