// Package ringtest lets tests take the steps of transfers one at a time.
package ringtest

import "kvstore/cluster/ring"

// Begin is ring.Advance with only that step.
func Begin(r *ring.Ring, driver ring.NodeID, ps []ring.Partition) (*ring.Ring, error) {
	return ring.Advance(r, driver, ring.Steps{Begin: ps})
}

// Switch is ring.Advance with only that step.
func Switch(r *ring.Ring, driver ring.NodeID, ps []ring.Partition) (*ring.Ring, error) {
	return ring.Advance(r, driver, ring.Steps{Switch: ps})
}

// Finish is ring.Advance with only that step.
func Finish(r *ring.Ring, driver ring.NodeID, ps []ring.Partition) (*ring.Ring, error) {
	return ring.Advance(r, driver, ring.Steps{Finish: ps})
}
