package resp

import (
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// longSleep ends a run of quick sleeps. It is less than the 10 ms after which Go's monitor thread takes a processor.
	longSleep = 9 * time.Millisecond
	// quickSleeps in a row make a loop busy. One request and the pings beside it take fewer.
	quickSleeps = 16
)

// parking lets a loop with little work sleep in Go's poller, where it gives up its processor. In epoll_wait it keeps
// the processor, and the runtime's monitor thread polls it some sixty times before it takes it away. A busy loop
// sleeps in epoll_wait all the same, which costs less for each turn.
//
// The poller watches bell, a second epoll. The bell reports the loop's epoll only while it is armed. Otherwise all
// input of a busy loop would also wake a thread of the runtime. Only the loop's goroutine uses parking.
type parking struct {
	bell    *os.File
	bellFD  int
	raw     syscall.RawConn // of bell
	epoll   int
	isArmed bool
	quick   int                // sleeps since the last long one, up to quickSleeps
	poll    func(uintptr) bool // sets ready
	ready   int
}

// open prepares to wait for an epoll, and to store its events.
func (p *parking) open(epoll int, events []unix.EpollEvent) (err error) {
	if p.bellFD, err = unix.EpollCreate1(unix.EPOLL_CLOEXEC); err != nil {
		return os.NewSyscallError("epoll_create1", err)
	}
	err = unix.SetNonblock(p.bellFD, true) // NewFile gives only such a descriptor to the poller
	if p.bell, p.epoll = os.NewFile(uintptr(p.bellFD), "epoll"), epoll; err != nil {
		return os.NewSyscallError("fcntl", err)
	}
	if err := p.bell.SetDeadline(time.Time{}); err != nil { // the poller has refused it
		return err
	}
	if err := unix.EpollCtl(p.bellFD, unix.EPOLL_CTL_ADD, epoll, &unix.EpollEvent{}); err != nil {
		return os.NewSyscallError("epoll_ctl", err)
	}
	p.poll = func(uintptr) bool {
		p.ready = pollNow(epoll, events)
		return p.ready > 0
	}
	p.raw, err = p.bell.SyscallConn()
	return err
}

// close may also follow an open that has failed, or none.
func (p *parking) close() { _ = p.bell.Close() }

// isDue reports whether the loop has so little work that its next sleep belongs into the poller.
func (p *parking) isDue() bool { return p.quick < quickSleeps }

// note follows each sleep of the loop.
func (p *parking) note(slept time.Duration) {
	if p.quick = min(p.quick+1, quickSleeps); slept >= longSleep {
		p.quick = 0
	}
}

// arm says whether the loop wants to sleep in the poller, and reports whether it can. The epoll stays in the bell,
// because Linux visits all its sockets each time that it is added.
func (p *parking) arm(on bool) bool {
	if p.isArmed == on {
		return on
	}
	var event unix.EpollEvent
	if on {
		event.Events = unix.EPOLLIN
	}
	if unix.EpollCtl(p.bellFD, unix.EPOLL_CTL_MOD, p.epoll, &event) == nil {
		p.isArmed = on
	}
	return on && p.isArmed
}

// sleep waits for events, and returns their number. The bell must be armed.
func (p *parking) sleep() int {
	if err := p.raw.Read(p.poll); err != nil {
		panic("resp: wait for epoll: " + err.Error())
	}
	return p.ready
}
