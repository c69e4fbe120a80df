package command

import (
	"math/bits"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"
)

// latencies counts measured calls by their time. Bucket i has those of up to 2^i microseconds, and the last
// one all longer ones too.
type latencies [26]atomic.Int64

// Timings is the distribution of the times of some calls.
type Timings struct {
	Nanos atomic.Int64 // their sum

	latencies latencies
}

// Time notes how long some calls have taken each.
func (t *Timings) Time(took time.Duration, calls int64) {
	t.Nanos.Add(calls * int64(took))
	t.latencies[min(bits.Len64(uint64(max(took-1, 0)/time.Microsecond)), len(t.latencies)-1)].Add(calls)
}

// Counts returns the calls by their time. Element i has those that took more than half of 2^i microseconds, and at
// most that. The first and the last one have all others.
func (t *Timings) Counts() []int64 {
	counts := make([]int64, len(t.latencies))
	for i := range counts {
		counts[i] = t.latencies[i].Load()
	}
	return counts
}

// A Sampler times one call in samplePeriod, where reading the clock twice would cost as much as a command. Its steps
// are the golden ratio of its range, so they meet each position of a repeating pipeline equally often.
type Sampler uint32

const samplePeriod = 16

// NewSampler returns a sampler that begins at random, so that short connections are sampled evenly too.
func NewSampler() Sampler { return Sampler(rand.Uint32()) }

// Sample is the timing of one call. It stands for some calls, mostly none.
type Sample struct {
	began time.Time
	calls int64
}

// Begin precedes a call. A command that has no time so far is always timed.
func (s *Sampler) Begin(of *CommandStats) Sample {
	switch *s += 0x9e3779b9; {
	case of.Nanos.Load() == 0:
		return Sample{time.Now(), 1}
	case *s < 1<<32/samplePeriod:
		return Sample{time.Now(), samplePeriod}
	}
	return Sample{}
}

// End follows the call.
func (s *Sample) End(of *CommandStats) {
	if s.calls > 0 {
		s.record(of)
	}
}

func (s *Sample) record(of *CommandStats) { of.Time(time.Since(s.began), s.calls) }

func latencyHistogramCommand() *Command {
	return &Command{
		Name: "histogram", Arity: -2, Flags: Admin | NoScript | Loading | Stale, Since: "7.0.0", Complexity: "O(N) where N is the number of commands",
		Summary: "Returns how many calls at this node took up to 1, 2, 4 and more microseconds, including waiting. Calls of scripts, and commands that complete from memory, are sampled.",
		Args:    []Arg{stringArg("command").optional().multiple()}, Local: runLatencyHistogram,
	}
}

func runLatencyHistogram(c *Ctx) {
	table := c.Env.Table
	asked := make([]bool, table.Len())
	for _, name := range c.Args[2:] {
		if cmd := table.find(name); cmd != nil {
			asked[cmd.index] = true
			for _, sub := range cmd.Sub {
				asked[sub.index] = true
			}
		}
	}
	shown := slices.DeleteFunc(slices.Clone(table.all), func(cmd *Command) bool {
		return len(c.Args) > 2 && !asked[cmd.index] || c.Env.Stats.Commands[cmd.index].Calls.Load() == 0
	})
	c.Map(len(shown))
	for _, cmd := range shown {
		stats := &c.Env.Stats.Commands[cmd.index]
		calls := stats.Calls.Load()
		c.BulkString(cmd.fullName)
		c.Map(2)
		c.BulkString("calls")
		c.Int(calls)
		c.BulkString("histogram_usec")
		steps := stats.latencies.cumulative(calls)
		c.Map(len(steps))
		for _, step := range steps {
			c.Int(step[0])
			c.Int(step[1])
		}
	}
}

// cumulative returns pairs of a time in microseconds and the calls that took at most so long. It scales the
// measured calls to all calls.
func (l *latencies) cumulative(calls int64) (steps [][2]int64) {
	measured := int64(0)
	for i := range l {
		if n := l[i].Load(); n > 0 {
			measured += n
			steps = append(steps, [2]int64{1 << i, measured})
		}
	}
	for i := range steps {
		steps[i][1] = int64(float64(steps[i][1]) / float64(measured) * float64(calls))
	}
	return steps
}
