package replica_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kvstore/cluster/replica"
	"kvstore/cluster/ring"
	"kvstore/storage/vfs"
)

// neighbour is a task on another key of the slot of theKey.
type neighbour struct{ step }

func (neighbour) Key() replica.Key { return replica.Key{Token: theKey.Token ^ 1, Name: []byte("n")} }

func TestLongTaskHoldsOnlyItsKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, disk := openNode(t, vfs.NewMem(), 1), make(chan struct{})
		quick := func() step {
			return step{func(*replica.Scratch) ([]byte, error) { return nil, nil }, make(chan error, 1)}
		}
		long, same, other, barrier := quick(), quick(), quick(), make(chan error, 2)
		long.apply = func(s *replica.Scratch) ([]byte, error) {
			if !s.MayBlock {
				return nil, new(replica.Wait)
			}
			<-disk
			return nil, nil
		}
		n.Do(long)
		synctest.Wait()
		go n.Exclusively(func() { barrier <- nil })
		synctest.Wait()
		n.Do(same)
		n.Do(neighbour{other})
		group := n.NewGroup()
		if !group.TryLock(neighbour{}.Key().Token) || group.TryLock(theKey.Token) {
			t.Error("a transaction must get the other key, and not that of the long task")
		}
		group.Unlock()
		both := func(i int) ring.Token { return theKey.Token ^ ring.Token(1-i) }
		if group.Lock(2, both, false) || n.AwaitKey(theKey.Token, false) {
			t.Error("an event loop must not get the key of the long task")
		}
		go func() {
			waiting := n.NewGroup()
			waiting.Lock(2, both, true)
			waiting.Unlock()
			barrier <- nil
		}()
		if synctest.Wait(); !group.Lock(1, both, false) {
			t.Error("a merge must get the other key")
		}
		group.Unlock()
		_, err := n.Load(neighbour{}.Key())
		n.must(err)
		if synctest.Wait(); len(other.done) != 1 || len(same.done)+len(barrier) != 0 {
			t.Errorf("during the long task: %d of the other key, %d of its own, %d barriers", len(other.done), len(same.done), len(barrier))
		}
		close(disk)
		for _, done := range []chan error{long.done, same.done, barrier, barrier} {
			n.must(<-done)
		}
	})
}

// inSlot is a task on a key of any slot.
type inSlot struct {
	step
	slot int
}

func (t inSlot) Key() replica.Key {
	return replica.Key{Token: ring.Token(t.slot) << 48, Name: []byte("k")}
}

// Long tasks follow each other in falling slots, so that a barrier meets a new one wherever it looks again.
func TestLongTasksHoldUpNoShortOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, done := openNode(t, vfs.NewMem(), 1), make(chan error, 5)
		for slot := 4; slot > 0; slot-- {
			n.Do(inSlot{step{func(s *replica.Scratch) ([]byte, error) {
				if !s.MayBlock {
					return nil, new(replica.Wait)
				}
				time.Sleep(time.Second)
				return nil, nil
			}, done}, slot})
		}
		synctest.Wait()
		go n.Exclusively(func() { done <- nil })
		for second := range 3 {
			loaded := make(chan struct{})
			n.ReadLater(reader{loaded: func(*replica.Scratch, error) { close(loaded) }})
			began := time.Now()
			<-loaded
			n.must(n.await(inSlot{step{func(*replica.Scratch) ([]byte, error) { return nil, nil }, make(chan error, 1)}, 0}))
			if waited := time.Since(began); waited > 0 {
				t.Errorf("in second %d a read and a write have waited for %v", second, waited)
			}
			time.Sleep(1100 * time.Millisecond)
		}
		for range cap(done) {
			n.must(<-done)
		}
	})
}

func (n *node) await(t inSlot) error {
	n.Do(t)
	return <-t.done
}

// reader is a read of theKey.
type reader struct{ loaded func(*replica.Scratch, error) }

func (reader) Key() replica.Key                       { return theKey }
func (reader) Keep()                                  {}
func (reader) Late() bool                             { return false }
func (r reader) Loaded(s *replica.Scratch, err error) { r.loaded(s, err) }

// sized is a task that holds many bytes.
type sized struct{ step }

func (sized) Size() int { return 100 << 20 }

func TestHugeTaskHoldsOnlyItsKey(t *testing.T) {
	n, copying, copied := openNode(t, vfs.NewMem(), 1), make(chan struct{}), make(chan struct{})
	huge := step{func(*replica.Scratch) ([]byte, error) {
		close(copying)
		<-copied
		return nil, nil
	}, make(chan error, 1)}
	go n.Do(sized{huge})
	<-copying
	other := step{func(*replica.Scratch) ([]byte, error) { return nil, nil }, make(chan error, 1)}
	go n.Do(neighbour{other})
	select {
	case <-other.done:
	case <-time.After(time.Minute):
		t.Error("a key of the same slot waits for the huge task")
	}
	close(copied)
	n.must(<-huge.done)
}

// chained is a huge task that starts another one at its end, as a client does that gets its reply.
type chained struct {
	sized
	then func()
}

func (t chained) Done(error) { t.then() }

// The next task is parked after the huge one has left the queue, but before the job of that has ended.
func TestTaskAfterAHugeOneRunsOnce(t *testing.T) {
	n := openNode(t, vfs.NewMem(), 1)
	for range 20 {
		var attempts atomic.Int32
		next := step{func(*replica.Scratch) ([]byte, error) {
			if attempts.Add(1) == 1 {
				return nil, new(replica.Wait)
			}
			time.Sleep(5 * time.Millisecond)
			return nil, nil
		}, make(chan error, 2)}
		huge := step{apply: func(*replica.Scratch) ([]byte, error) { return nil, nil }}
		n.Do(chained{sized{huge}, func() { n.Do(next) }})
		if n.must(<-next.done); attempts.Load() != 2 {
			t.Fatalf("the task has run %d times", attempts.Load()-1)
		}
	}
}

func TestLongGroupHoldsOnlyItsKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, awaited := openNode(t, vfs.NewMem(), 1), make(chan bool, 2)
		quick := func() step {
			return step{func(*replica.Scratch) ([]byte, error) { return nil, nil }, make(chan error, 1)}
		}
		same, other, long, beside := quick(), quick(), n.NewGroup(), n.NewGroup()
		long.LockLong(1, func(int) ring.Token { return theKey.Token })
		beside.LockLong(1, func(int) ring.Token { return neighbour{}.Key().Token })
		beside.Unlock()
		n.Do(same)
		n.Do(neighbour{other})
		for _, isOfGroup := range []bool{false, true} {
			go func() {
				n.AwaitKeys(func(t ring.Token) bool { return isOfGroup == (t == theKey.Token) })
				awaited <- isOfGroup
			}()
		}
		if beside.TryLock(theKey.Token) {
			t.Error("a transaction gets the key of the group")
		}
		beside.Unlock()
		if synctest.Wait(); len(other.done) != 1 || len(same.done) != 0 || len(awaited) != 1 || <-awaited {
			t.Errorf("during the long work, %d tasks of another key have run, and %d of its own", len(other.done), len(same.done))
		}
		long.TryLock(theKey.Token) // has its lock back, as after the Store of one partition
		long.Lend(1, func(int) ring.Token { return theKey.Token })
		if synctest.Wait(); len(awaited) != 0 {
			t.Error("AwaitKeys returns between two steps of the long work")
		}
		long.Unlock()
		n.must(<-same.done)
		<-awaited
	})
}
