package sim

import (
	"math/rand/v2"
	"sync/atomic"
	"time"
)

// pageCache implements datadir.PageCache for a machine. A reboot does not show here, because the boot ID tells of it.
type pageCache struct{ lost atomic.Bool }

func (c *pageCache) Lost() bool { return c.lost.Load() }

func (c *pageCache) Mark() error {
	c.lost.Store(false)
	return nil
}

func (c *pageCache) Close() error { return nil }

// dropVolume ends the process and destroys unsynced writes. The machine goes on, and mounts the volume again.
func (m *machine) dropVolume() {
	m.w.note("the volume of %s drops out", m.name())
	m.disk.Crash(m.rand)
	m.cache.lost.Store(true)
	m.w.lost++
	m.lostAt = time.Now()
	m.terminate(time.Millisecond)
}

// loseWrites makes one machine at a time lose its last writes. In every other run a second machine has missed them.
// The third one stays up then, so reads keep their checks.
func loseWrites(c *Config, r *rand.Rand) {
	if r.IntN(2) == 0 {
		c.Faults = []Fault{Power, PowerMidWrite}
		tolerateLostWrites(c)
		return
	}
	c.Faults = []Fault{LoseBesideRestart}
	c.HintBytes = 1                       // hints would hide what the second machine has missed
	c.Keys = elements("k", 128, Strictly) // many, or requests would repair all before the second machine is back
	for i := range c.Keys {
		c.Keys[i].Commands, c.Keys[i].Check = register3, Linear
	}
	c.Ops, c.ThinkTime = 3*c.Ops, 150*time.Millisecond
	c.FaultBetween = [2]time.Duration{300 * time.Millisecond, 1500 * time.Millisecond}
}

// lateAnswers delays a machine by less than makes others give up on it.
const lateAnswers = 40 * time.Millisecond

// loseBesideRestart stops one machine in order. Meanwhile m loses its power or its volume, and then both start.
// The others are slow for a while, so that these two answer first.
func (w *World) loseBesideRestart(s Strike, m, stopped *machine) {
	if w.countDown() > 0 || !w.whole() || !w.allVote() || !w.mayLose(m, false) {
		return
	}
	m.shouldRun, stopped.shouldRun = false, false
	stopped.stop(func() {
		w.loop.after(s.Length, func() {
			if s.Draw>>8&1 == 0 {
				m.cutPower()
			} else {
				m.dropVolume()
			}
			w.loop.after(time.Duration(s.Draw>>16%uint64(time.Second)), func() {
				stopped.start()
				m.start()
				for _, other := range w.machines {
					if other != m && other != stopped {
						w.net.Slow(other.index, lateAnswers)
						w.loop.after(5*time.Second, func() { w.net.Slow(other.index, 0) })
					}
				}
			})
		})
	})
}
