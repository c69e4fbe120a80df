package resp

import (
	"bytes"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// awaitLoopIn waits until the stack of a goroutine has a function.
func awaitLoopIn(t *testing.T, function string) {
	t.Helper()
	stacks := make([]byte, 1<<20)
	for end := time.Now().Add(time.Minute); !bytes.Contains(stacks[:runtime.Stack(stacks, true)], []byte(function)); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("no loop sleeps in " + function)
		}
	}
}

func TestOnlyABusyLoopSleepsInASystemCall(t *testing.T) {
	const parked, blocked = "resp.(*parking).sleep", "unix.EpollWait"
	e := newTestLoops(t).all[0]
	run := func(fn func()) {
		w := &loopCall{run: fn, done: make(chan struct{})}
		e.post(w)
		<-w.done
	}
	for range 3 {
		awaitLoopIn(t, parked)
		run(func() { e.parking.quick = quickSleeps })
		awaitLoopIn(t, blocked)
		time.Sleep(longSleep)
		run(func() {})
	}
}

func TestQuickSleepsInARowMakeALoopBusy(t *testing.T) {
	var p parking
	for i := range 3 * quickSleeps {
		if p.note(longSleep / 2); p.isDue() != (i+1 < quickSleeps) {
			t.Fatalf("after %d quick sleeps, parking is due: %v", i+1, p.isDue())
		}
	}
	if p.note(longSleep); !p.isDue() {
		t.Error("a loop is busy after a long sleep")
	}
}

// Adding an epoll to another one costs time for each of its sockets.
func TestDisarmedBellKeepsTheEpoll(t *testing.T) {
	epoll, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(epoll)
	var p parking
	defer p.close()
	if err := p.open(epoll, nil); err != nil || !p.arm(true) || p.arm(false) {
		t.Fatalf("armed: %v, error: %v", p.isArmed, err)
	}
	if err := unix.EpollCtl(p.bellFD, unix.EPOLL_CTL_ADD, epoll, &unix.EpollEvent{}); err != unix.EEXIST {
		t.Errorf("adding the epoll again: %v", err)
	}
}
