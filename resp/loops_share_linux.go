package resp

import (
	"sync"
	"sync/atomic"
)

// Len returns the number of loops.
func (l *Loops) Len() int { return len(l.all) }

// Share calls fn for each number below n, and returns after all calls. Idle loops take some of the calls, and end a
// turn after them. The caller makes the others, so it waits for no loop that has other work.
func (l *Loops) Share(n int, fn func(i int)) {
	w := &sharedWork{n: int64(n), fn: fn}
	w.left.Add(n)
	first := int(l.helper.Add(uint32(n-1)) % uint32(len(l.all)))
	for i, asked := 0, 1; i < len(l.all) && asked < n; i++ {
		if e := l.all[(first+i)%len(l.all)]; e.asleep.Load() {
			e.post(w)
			asked++
		}
	}
	w.Run()
	w.left.Wait()
}

// sharedWork is the Work of all loops that take part in a Share.
type sharedWork struct {
	n     int64
	fn    func(i int)
	taken atomic.Int64
	left  sync.WaitGroup
}

func (w *sharedWork) Run() {
	for i := w.taken.Add(1); i <= w.n; i = w.taken.Add(1) {
		w.fn(int(i - 1))
		w.left.Done()
	}
}
