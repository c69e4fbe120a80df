// Package invarianttest shows that a check of package invariant can fire.
package invarianttest

import "testing"

// ExpectPanic fails the test unless breakRule panics with a text.
func ExpectPanic(t *testing.T, text string, breakRule func()) {
	t.Helper()
	defer func() {
		if got := recover(); got != text {
			t.Errorf("got the panic %v, want %q", got, text)
		}
	}()
	breakRule()
}
