package flush

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

var errDisk = errors.New("the disk fails")

// scene is a Flusher with its Log and its Waiter. A flush ends only when the test says so.
type scene struct {
	*Flusher
	t *testing.T

	mu                sync.Mutex
	appended, durable uint64
	lastWrites        map[uint64]uint64 // by token
	flushes           []uint64          // the operation of each SyncTo
	running           []func()          // the callbacks of those that have not ended
	result            error             // for those callbacks
	refusal           error             // of the last NoteRefused
	ended             []ending
	turns             []turn // those of Run
}

type ending struct {
	id  uint64
	err error
}

// turn is what the end of a turn sees.
type turn struct {
	passed  Position
	refusal error
	ended   int
}

func inScene(t *testing.T, test func(*scene)) {
	synctest.Test(t, func(t *testing.T) {
		s, quit := &scene{t: t, lastWrites: map[uint64]uint64{}}, make(chan struct{})
		s.Flusher = New(s, true)
		defer close(quit)
		go s.Run(quit, func() {
			passed := s.Passed()
			s.locked(func() { s.turns = append(s.turns, turn{passed, s.refusal, len(s.ended)}) })
			s.EndTurn()
		})
		test(s)
	})
}

func (s *scene) locked(fn func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	fn()
}

func (s *scene) Appended() (n uint64) { s.locked(func() { n = s.appended }); return n }
func (s *scene) Durable() (n uint64)  { s.locked(func() { n = s.durable }); return n }

func (s *scene) LastWrite(token uint64) uint64        { return s.lastWrites[token] }
func (s *scene) NoteRefused(err error)                { s.locked(func() { s.refusal = err }) }
func (*scene) FlushDelay(time.Duration) time.Duration { return time.Millisecond }

func (s *scene) SyncTo(operation uint64, done func(error)) {
	s.locked(func() {
		s.flushes, s.running = append(s.flushes, operation), append(s.running, func() { done(s.result) })
	})
}

func (s *scene) Flushed(id uint64, err error) {
	s.locked(func() { s.ended = append(s.ended, ending{id, err}) })
}

// write appends an operation on a token, and returns the position behind it.
func (s *scene) write(token uint64) Position {
	s.locked(func() {
		s.appended++
		s.lastWrites[token] = s.appended
	})
	return s.Now()
}

// endFlush ends the oldest flush that runs. The disk then has the operations up to durable.
func (s *scene) endFlush(durable uint64, err error) {
	s.t.Helper()
	if synctest.Wait(); len(s.running) == 0 {
		s.t.Fatal("no flush runs")
	}
	done := s.running[0]
	s.locked(func() { s.running, s.durable, s.result = s.running[1:], durable, err })
	done()
	synctest.Wait()
}

// expectEnded compares the waits that have ended since its last call.
func (s *scene) expectEnded(want ...ending) {
	s.t.Helper()
	if synctest.Wait(); !slices.Equal(s.ended, want) {
		s.t.Fatalf("the waits %v have ended, want %v", s.ended, want)
	}
	s.locked(func() { s.ended = nil })
}

func (s *scene) expectFlushes(want ...uint64) {
	s.t.Helper()
	synctest.Wait()
	s.locked(func() {
		if !slices.Equal(s.flushes, want) {
			s.t.Fatalf("flushes up to the operations %v, want %v", s.flushes, want)
		}
	})
}

func (s *scene) expectTurns(want ...turn) {
	s.t.Helper()
	if synctest.Wait(); !slices.Equal(s.turns, want) {
		s.t.Fatalf("turns %v, want %v", s.turns, want)
	}
}

func TestWaitEndsOnceTheDiskHasItsPosition(t *testing.T) {
	inScene(t, func(s *scene) {
		for id := range uint64(2) {
			s.Await(s.write(0), Urgent, s, id)
			s.EndTurn()
		}
		time.Sleep(time.Hour)
		s.expectEnded()
		s.endFlush(1, nil)
		s.expectEnded(ending{id: 0})
		s.endFlush(2, nil)
		s.expectEnded(ending{id: 1})
	})
}

func TestWaitsOfATurnShareOneFlush(t *testing.T) {
	inScene(t, func(s *scene) {
		first, second, third := s.write(0), s.write(0), s.write(0)
		s.Await(second, Urgent, s, 1)
		s.Want(third, Urgent)
		s.Await(first, Urgent, s, 2)
		s.expectFlushes()
		s.EndTurn()
		s.Await(third, Urgent, s, 3) // The flush that runs covers this wait too.
		s.EndTurn()
		s.endFlush(3, nil)
		s.expectFlushes(3)
		s.expectTurns(turn{passed: third, ended: 3})
	})
}

// A flush may end between the caller's look at Has and its Await.
func TestWaitBehindItsFlushEnds(t *testing.T) {
	inScene(t, func(s *scene) {
		at := s.write(0)
		s.Want(at, Urgent)
		s.EndTurn()
		s.endFlush(1, nil)
		s.Await(at, Urgent, s, 1)
		s.expectEnded(ending{id: 1})
	})
}

func TestLazyWaitSharesAnotherFlush(t *testing.T) {
	inScene(t, func(s *scene) {
		s.Await(s.write(0), Lazy, s, 1)
		s.EndTurn()
		time.Sleep(lazyFor / 2)
		s.Await(s.write(0), Urgent, s, 2)
		s.EndTurn()
		s.endFlush(2, nil)
		s.expectEnded(ending{id: 1}, ending{id: 2})
		s.Want(s.write(0), Lazy) // This wait has the whole time again.
		time.Sleep(lazyFor - 1)
		s.expectFlushes(2)
	})
}

func TestLazyWaitsFlushByTheTimeOfTheFirst(t *testing.T) {
	inScene(t, func(s *scene) {
		s.Await(s.write(0), Lazy, s, 1)
		time.Sleep(lazyFor - 1)
		s.Want(s.write(0), Lazy)
		s.EndTurn()
		s.expectFlushes()
		time.Sleep(time.Nanosecond)
		s.expectFlushes(2)
		s.Await(s.write(0), Lazy, s, 2)
		s.endFlush(2, nil)
		s.expectEnded(ending{id: 1})
		time.Sleep(lazyFor)
		s.expectFlushes(2, 3)
	})
}

func TestRefusedFlushEndsAllWaits(t *testing.T) {
	inScene(t, func(s *scene) {
		s.Await(s.write(0), Urgent, s, 1)
		s.Await(s.write(0), Urgent, s, 2)
		s.EndTurn()
		s.Await(s.write(0), Lazy, s, 3)
		s.endFlush(1, errDisk)
		s.expectEnded(ending{1, nil}, ending{2, errDisk}, ending{3, errDisk})
	})
}

func TestRefusedFlushLetsHeldMessagesPassForOneTurn(t *testing.T) {
	inScene(t, func(s *scene) {
		at := s.write(0)
		s.Want(at, Urgent)
		s.EndTurn()
		s.endFlush(0, errDisk)
		s.expectTurns(turn{passed: at, refusal: errDisk})
		if s.Passed() != None || s.Has(at) {
			s.t.Errorf("after that turn Passed is %d, and Has is %v", s.Passed(), s.Has(at))
		}
	})
}

func TestNextWaitTriesARefusedFlushAgain(t *testing.T) {
	inScene(t, func(s *scene) {
		at := s.write(0)
		s.Want(at, Urgent)
		s.EndTurn()
		s.endFlush(0, errDisk)
		s.expectFlushes(1)
		s.Await(at, Urgent, s, 1)
		s.EndTurn()
		s.expectFlushes(1, 1)
		s.endFlush(1, nil)
		s.expectEnded(ending{id: 1})
	})
}

func TestBlockingWaitReturnsTheResultOfItsFlush(t *testing.T) {
	inScene(t, func(s *scene) {
		at := s.write(0)
		wait := func() { s.Flushed(1, s.Wait(at)) }
		go wait()
		s.endFlush(0, errDisk)
		s.expectEnded(ending{1, errDisk})
		go wait()
		s.expectEnded()
		s.endFlush(1, nil)
		go wait()
		s.expectEnded(ending{id: 1}, ending{id: 1})
		s.expectFlushes(1, 1)
	})
}

func TestDelayCountsOnlyWhileWaitsAreRecent(t *testing.T) {
	inScene(t, func(s *scene) {
		expect := func(when string, want time.Duration) {
			if got := s.Delay(time.Second); got != want {
				s.t.Errorf("%s: %v, want %v", when, got, want)
			}
		}
		expect("before any wait", 0)
		s.Want(s.write(0), Urgent)
		s.EndTurn()
		time.Sleep(time.Minute)
		expect("during a flush", time.Millisecond)
		s.endFlush(1, nil)
		expect("after it", time.Millisecond)
		time.Sleep(time.Second)
		expect("later", 0)
	})
}

// writesAfterRefusal appends an operation just after NoteRefused has noted the last one.
type writesAfterRefusal struct {
	*scene
	noted uint64
}

func (l *writesAfterRefusal) NoteRefused(error) {
	l.noted = l.Appended()
	l.locked(func() { l.appended++ })
}

func TestOnlyNotedOperationsPassARefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, quit := &scene{t: t, lastWrites: map[uint64]uint64{}}, make(chan struct{})
		defer close(quit)
		log := &writesAfterRefusal{scene: s}
		s.Flusher = New(log, true)
		go s.Run(quit, func() {
			if s.Passed() > behind(log.noted) {
				t.Errorf("operation %d passes, but the refusal ends at %d", s.Passed().operation(), log.noted)
			}
		})
		s.Want(s.write(0), Urgent)
		s.EndTurn()
		s.endFlush(0, errDisk)
	})
}
