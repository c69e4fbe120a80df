package chaos

import (
	"fmt"
	"sync"
	"time"
)

// grant is a lock as its holder knows it.
type grant struct {
	lock, token string
	number      int64     // the fencing number
	until       time.Time // no other client gets the lock before, unless the holder releases it
}

// resource stands for the things that locks protect. It is safe for concurrent use.
type resource struct {
	mu                sync.Mutex
	latest            map[string]grant // guarded by mu: the last accepted writer, by lock
	accepted, refused int              // guarded by mu
	violations        []string         // guarded by mu
}

// write refuses a holder whose number is below that of an earlier writer. That must not happen while
// its lock lasts, and no two holders may have the same number.
func (r *resource) write(g grant) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch last := r.latest[g.lock]; {
	case g.number > last.number || g.token == last.token:
		if r.latest == nil {
			r.latest = make(map[string]grant)
		}
		r.latest[g.lock] = g
		r.accepted++
	case g.number < last.number && time.Now().After(g.until):
		r.refused++
	default:
		r.violations = append(r.violations, fmt.Sprintf("%s: %s has the number %d for another %v, but %s has written with %d",
			g.lock, g.token, g.number, time.Until(g.until), last.token, last.number))
	}
}
