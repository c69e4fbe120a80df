package command

import (
	"math/bits"
	"slices"
	"sync/atomic"
	"time"
)

// latencies counts measured calls by their time. Bucket i has those of up to 2^i microseconds, and the last
// one all longer ones too.
type latencies [26]atomic.Int64

// Time notes how long a call has taken. It stands for so many calls, if only a sample is measured.
func (s *CommandStats) Time(took time.Duration, calls int64) {
	s.Nanos.Add(calls * int64(took))
	s.latencies[min(bits.Len64(uint64(max(took-1, 0)/time.Microsecond)), len(s.latencies)-1)].Add(calls)
}

func latencyHistogramCommand() *Command {
	return &Command{
		Name: "histogram", Arity: -2, Flags: Admin | NoScript | Loading | Stale, Since: "7.0.0", Complexity: "O(N) where N is the number of commands",
		Summary: "Returns how many calls at this node took up to 1, 2, 4 and more microseconds, including waiting. Commands on one key are sampled, and those within transactions and scripts are not measured.",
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
