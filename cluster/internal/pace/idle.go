package pace

import "time"

// Clocks tell how much processor time is free. Both count from any fixed moment.
type Clocks struct {
	// Used is the processor time of this process, and Idle the time for which the processors of the machine had no work.
	Used, Idle func() time.Duration
}

const (
	// idleShare is the part of the idle processors that tasks get beyond taskShare. Their messages take as much again,
	// so about half of what clients leave stays free for their bursts.
	idleShare = 0.5
	// idleReserve is the number of idle processors that do not count. Without a free one, requests wait for a slice.
	idleReserve = 1
	// measureEvery is twenty ticks of the system's clock. After staleAfter without a task, a measurement says nothing.
	measureEvery, staleAfter = 200 * time.Millisecond, 2 * time.Second
)

// idleMeter follows the idle processors while tasks run, so it costs a quiet node nothing.
type idleMeter struct {
	clocks     Clocks // zero if unknown
	processors float64
	at         time.Time // of the last measurement
	used, idle time.Duration
	free       float64 // processors, smoothed
}

// measure returns the number of idle processors that the process may use. Its own limit may be below the machine's.
func (m *idleMeter) measure(now time.Time) float64 {
	passed := now.Sub(m.at)
	if m.clocks.Used == nil || m.clocks.Idle == nil || passed < measureEvery {
		return m.free
	}
	used, idle := m.clocks.Used(), m.clocks.Idle()
	free := min((idle-m.idle).Seconds()/passed.Seconds(), m.processors-(used-m.used).Seconds()/passed.Seconds())
	if m.free = (m.free + max(free, 0)) / 2; passed > staleAfter {
		m.free = 0
	}
	m.at, m.used, m.idle = now, used, idle
	return m.free
}
