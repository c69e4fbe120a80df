//go:build replay && lint

package sim

// Linters see the runtime without the overlay.
var startReplay, stopReplay = func(uint64, uint32) {}, func() {}
