package replica

import "kvstore/cluster/ring"

// OnBypass sets a function that is called before a task stores or removes an object without
// Scratch.InOrder. Its result is called afterwards. The key's lock is held during both calls. OnBypass
// must be called before the first task.
func (r *Replica) OnBypass(fn func(ring.Token) (stored func())) { r.onBypass = fn }
