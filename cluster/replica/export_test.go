package replica

// ActLarge makes a replica with few keys behave like one with many.
func (r *Replica) ActLarge() { r.smallUpTo = -1 }

var ErrNotLoggable = errNotLoggable
