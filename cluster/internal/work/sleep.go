package work

import "time"

// Sleep waits for a time, and reports false if stop is closed before.
func Sleep(stop <-chan struct{}, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-stop:
		return false
	}
}
