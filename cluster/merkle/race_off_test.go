//go:build !race

package merkle

// raceEnabled reports whether the race detector is on. The sums of a whole world take twenty times
// as long then.
const raceEnabled = false
