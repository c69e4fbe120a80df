package lab

import (
	"testing"

	"kvstore/tests/need"
)

// Two pools stand for two programs. No server listens on the ports, as during a restart.
func TestProgramsGetDifferentPorts(t *testing.T) {
	need.Root(t)
	var pools [2]portPool
	seen := map[string]bool{}
	for i := range 6 {
		addresses, err := pools[i%2].take(blockSize / 2)
		if err != nil {
			t.Fatal(err)
		}
		for _, address := range addresses {
			seen[address] = true
		}
	}
	if len(seen) != 3*blockSize {
		t.Errorf("%d different addresses, want %d", len(seen), 3*blockSize)
	}
}
