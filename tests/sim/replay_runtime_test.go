//go:build replay && !lint

package sim

import "runtime"

// Only the overlay of command replay has these functions.
var startReplay, stopReplay = runtime.StartReplay, runtime.StopReplay
