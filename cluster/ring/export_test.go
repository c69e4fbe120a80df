package ring

func Begin(r *Ring, driver NodeID, ps []Partition) (*Ring, error) {
	return Advance(r, driver, Steps{Begin: ps})
}

func Switch(r *Ring, driver NodeID, ps []Partition) (*Ring, error) {
	return Advance(r, driver, Steps{Switch: ps})
}

func Finish(r *Ring, driver NodeID, ps []Partition) (*Ring, error) {
	return Advance(r, driver, Steps{Finish: ps})
}
