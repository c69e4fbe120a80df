package sim

import (
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"kvstore/cluster/vclock"
	"kvstore/cluster/vclock/hlc"
)

// ClockStep is a time server that is wrong for a while. All machines follow it there and back.
//
// No run waits for the time to catch up afterwards. So its usual checks show that the nodes serve, and that no later
// write loses. checkHorizons adds that no living key can be collected.
type ClockStep struct {
	At, Length time.Duration
	By         time.Duration
	Apart      time.Duration // between one machine and the next
}

const (
	year = 365 * 24 * time.Hour
	// clocksAgreeWithin is the time in which nodes notice that their clocks are right again.
	clocksAgreeWithin = 3 * time.Second
)

// clockHistory is what has happened to the clocks of all machines.
type clockHistory struct {
	lastStep    time.Time
	latestShown time.Time // see noteClock
	slowSpans   []slowSpan
}

// slowSpan is a time in which a ClockStep has kept the clock of a machine behind.
type slowSpan struct {
	from, to time.Time
	behind   time.Duration
}

// mayStepClocks adds common steps to an eighth of the runs that can have them, or always. The other runs expect no
// errors, have a model of the time, or need their tombstones collected.
func (c *Config) mayStepClocks(always bool) {
	r := rand.New(rand.NewPCG(c.Seed, 118))
	needsRightTime := c.Scenario != nil || c.Pipeliners > 0 || c.Cache.Bytes > 0
	expectsNoError := len(c.Faults) == 0 || c.Single
	isDrawn := r.IntN(8) == 0 || always
	if !isDrawn || needsRightTime || expectsNoError {
		return
	}
	for range 1 + r.IntN(2) {
		by := time.Duration(math.Pow(year.Seconds(), r.Float64()) * float64(time.Second))
		c.ClockSteps = append(c.ClockSteps, ClockStep{
			At: c.drawMoment(r), By: []time.Duration{by, by, year, -by}[r.IntN(4)],
			Length: []time.Duration{300 * time.Millisecond, 3 * time.Second, c.Period}[r.IntN(3)],
			Apart:  []time.Duration{0, 0, 40 * time.Millisecond, 1500 * time.Millisecond}[r.IntN(4)],
		})
	}
}

// stepClocks schedules steps.
func (w *World) stepClocks(steps ...ClockStep) {
	for _, s := range steps {
		for i, m := range w.machines {
			at := s.At + time.Duration(i)*s.Apart
			w.loop.after(at, func() { m.stepClock(s.By) })
			w.loop.after(at+s.Length, func() { m.stepClock(-s.By) })
		}
	}
}

func (m *machine) stepClock(by time.Duration) {
	if !m.w.ending {
		m.w.note("fault: the clock of %s steps by %v", m.name(), by)
		m.noteClock()
		m.stepped.Add(int64(by))
		m.w.lastStep = time.Now()
	}
}

// now reads the clock of a machine.
func (m *machine) now() time.Time { return time.Now().Add(m.skew() + time.Duration(m.stepped.Load())) }

// noteClock comes before a clock is set, and before a check.
func (m *machine) noteClock() {
	w, shown := m.w, m.now()
	w.latestShown = laterOf(w.latestShown, shown)
	if by := time.Duration(m.stepped.Load()); by < 0 {
		w.slowSpans = append(w.slowSpans, slowSpan{m.clockNoted, time.Now(), -by})
	} else if by > 0 {
		w.noteWrongTime(shown)
	}
	m.clockNoted = time.Now()
}

// noteWrongTime lets the versions that exist now expire by the time of a ClockStep.
func (w *World) noteWrongTime(shown time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for d, version := range w.dots {
		version.wrongTime = max(version.wrongTime, shown.UnixMilli())
		w.dots[d] = version
	}
}

func (w *World) noteClocks() {
	for _, m := range w.machines {
		m.noteClock()
	}
}

// checkHorizons checks that no horizon has passed the clocks of the machines.
func (w *World) checkHorizons() {
	for _, m := range w.machines {
		if node := m.up(); node != nil {
			for _, k := range w.c.Keys {
				if h := node.Replica.Collected(tokenOf(k.Name)); h.Time().Sub(w.latestShown) > hlc.MaxAhead {
					w.fail("collected", "key %s: the horizon of %s is %v, which no clock has shown", k.Name, m.name(), h.Time())
				}
			}
		}
	}
}

// behindDuring returns how far a ClockStep has kept any clock behind during an operation. A leader keeps its time for
// up to a second after a step.
func (r *Result) behindDuring(o *Op) (most time.Duration) {
	for _, s := range r.slowSpans {
		if s.from.Sub(r.Began) <= o.Done && o.At < s.to.Sub(r.Began)+time.Second {
			most = max(most, s.behind)
		}
	}
	return most
}

// mayBeDeleted is isDeleted by the right time, or by a wrong one that the newest version has lived through.
func (p versions) mayBeDeleted(o *vclock.Object, now time.Time) bool {
	return isDeleted(o, now) || isDeleted(o, time.UnixMilli(p[o.NewestDot()].wrongTime))
}

func laterOf(a, b time.Time) time.Time { return slices.MaxFunc([]time.Time{a, b}, time.Time.Compare) }
