//go:build !race

package need

const detectsRaces = false
